package clusters

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/snapshot"
)

// With this interval the leader uploads nothing between the installation and the restore.
func TestRestoreAtReachesTheLastSecondsBeforeARestore(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.makeDirectory("/var/lib/muster-test-store")
	l.load("backup: {to: /var/lib/muster-test-store, every: 10m}\n")
	l.mustApply()
	empty := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.put(0, "k1", "v")
	l.put(0, "k2", "v")
	want := provision.ArchiveRequest{Place: provision.ArchivePlace(l.cluster), At: time.Now(), ForRestore: true}
	report, _ := l.restoreByDefault(empty.Path)
	spans := l.awaitArchived(1, 2)

	exact := provision.ArchiveRequest{Place: want.Place, At: spans[0].To}
	if state, err := provision.SaveFromArchive(l.context(), l.cluster, l.opts, exact); err != nil || state.Keys != 0 || state.Snapshot != "" {
		t.Fatalf("at the last upload: %+v, %v", state, err)
	}
	state, err := provision.SaveFromArchive(l.context(), l.cluster, l.opts, want)
	if err != nil || state.Snapshot != report.Before {
		t.Fatalf("%+v, %v", state, err)
	}

	// A fresh clone has only what the hosts have.
	l.must(os.RemoveAll(filepath.Dir(report.Before)))
	if state, err = provision.SaveFromArchive(l.context(), l.cluster, l.opts, want); err != nil ||
		!strings.HasPrefix(state.Snapshot, "controller-0:") {
		t.Fatalf("%+v, %v", state, err)
	}
	l.restoreByDefault(state.File)
	l.mustHaveKeys("k1", "k2")
}
