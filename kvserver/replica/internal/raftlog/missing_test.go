package raftlog

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

func TestDropMissingKeepsTheUsableEntries(t *testing.T) {
	for name, c := range map[string]struct {
		missing              int // each entry has a file of its own
		applied, first, last uint64
	}{
		"the store has the missing entry": {2, 2, 3, 5},
		"a later entry is missing":        {4, 1, 1, 3},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			small, err := wal.Open(dir, wal.WithSegmentSize(4096))
			must(err)
			for i, size := range []int{5000, 5000, 5000, 5000, 1} {
				must(small.StoreLogs(sealed([]*raft.Log{{Index: uint64(i + 1), Term: 1, Data: make([]byte, size)}})))
			}
			must(small.Close())
			files, _ := filepath.Glob(filepath.Join(dir, "*.wal"))
			must(os.Remove(files[c.missing-1]))

			lost, err := DropMissing(dir, c.applied)
			must(err)
			log, err := Open(dir, nil, hclog.NewNullLogger(), func(error) {})
			must(err)
			defer log.Close()
			first, _ := log.FirstIndex()
			last, _ := log.LastIndex()
			if first != c.first || last != c.last || lost != (c.last < 5) {
				t.Errorf("entries %d to %d, lost %v", first, last, lost)
			}
			must(log.GetLog(c.last, &raft.Log{}))
		})
	}
}
