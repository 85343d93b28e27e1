package raftlog

import (
	"errors"
	"os"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"muster/kvserver/test/support/testlog"
)

func TestDeposedLeadersLeaveNoEmptySegments(t *testing.T) {
	dir := t.TempDir()
	log := openTestLog(t, dir)
	for i := uint64(1); i <= 4; i++ {
		if err := errors.Join(log.StoreLogs(testlog.Commands(i, i, 2*i)), log.DeleteRange(i+1, 2*i)); err != nil {
			t.Fatal(err)
		}
	}
	files, err := os.ReadDir(dir)
	var size int64
	for _, file := range files {
		info, _ := file.Info()
		size += info.Size()
	}
	if err = errors.Join(err, log.Close()); err != nil || size >= 2*int64(wal.DefaultSegmentSize) {
		t.Errorf("the log has %d bytes: %v", size, err)
	}
	log = openTestLog(t, dir)
	for i := uint64(1); i <= 4; i++ {
		if err := log.GetLog(i, &raft.Log{}); err != nil {
			t.Error(err)
		}
	}
}
