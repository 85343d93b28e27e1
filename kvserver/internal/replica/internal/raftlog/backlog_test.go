package raftlog

import (
	"testing"

	"muster/kvserver/test/support/testlog"
)

func TestBacklog(t *testing.T) {
	for name, c := range map[string]struct{ limit, from, first, last, left uint64 }{
		"no backup":           {0, 0, 1, 8, 2},
		"unknown progress":    {1 << 30, 0, 1, 8, 10},
		"partly archived":     {1 << 30, 4, 1, 8, 7},
		"archived":            {1 << 30, 10, 1, 8, 2},
		"over the limit":      {1, 4, 1, 8, 2},
		"a deposed leader":    {1 << 30, 4, 7, 10, 6},
		"a received snapshot": {1 << 30, 4, 1, 10, 0},
	} {
		dir := t.TempDir()
		log := openTestLog(t, dir)
		log.Backlog.Dir, log.Backlog.Limit = dir, c.limit
		log.Backlog.From.Store(c.from)
		if err := log.StoreLogs(testlog.Commands(3, 1, 10)); err != nil {
			t.Fatal(err)
		}
		if err := log.DeleteRange(c.first, c.last); err != nil || log.Length() != c.left {
			t.Errorf("%s: %d entries are left (%v), want %d", name, log.Length(), err, c.left)
		}
	}
}
