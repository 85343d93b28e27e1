package etcdsnap_test

import (
	"errors"
	"path/filepath"
	"testing"

	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/internal/store/machine"
)

func TestInUseIsThatOfTheRestoredStore(t *testing.T) {
	g, entries := newGenerator(t), &log{m: openMachine(t)}
	for range 400 {
		g.revision = entries.m.Revision()
		if r := g.request(); r.Compaction == nil {
			_ = entries.apply(t, r) // some are invalid on purpose
		}
	}
	file := mustOpen(t, export(t, entries.m))
	for _, revision := range []int64{0, entries.m.Revision() + 1000} {
		dir, m := filepath.Join(t.TempDir(), "store"), openMachine(t)
		err := file.RestoreWith(t.Context(), dir, machine.Options{}, etcdsnap.Changes{Revision: revision})
		err = errors.Join(err, m.Install(dir))
		for done := false; !done && err == nil; {
			done, err = m.Space().ScrubStep(t.Context(), 1000)
		}
		got, failed := file.InUse(t.Context(), revision)
		if err := errors.Join(err, failed); err != nil || got != m.Space().InUse() {
			t.Errorf("at revision %d: %d bytes, and the store has %d; %v", revision, got, m.Space().InUse(), err)
		}
	}
}
