package clusters

import (
	"maps"
	"testing"

	"muster/provision/snapshot"
)

// mustRefuseRestore demands a refusal with some texts, after which the members still run.
func (l *lab) mustRefuseRestore(file string, texts ...string) {
	l.t.Helper()
	before := l.keys(0)
	_, err := l.restore(file, agree)
	l.mustSay(err, texts...)
	if kept := l.asides(0); len(kept) > 0 || !maps.Equal(before, l.keys(0)) {
		l.t.Fatalf("the restore has replaced the data; the host keeps %q", kept)
	}
}

func TestRestoreRefusesRequestsThatDoNotFit(t *testing.T) {
	t.Parallel()
	l := newStackedLab(t, 1)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir})
	l.sh(0, `mkdir -p /proc; echo 'MemTotal: 4194304 kB' >/proc/meminfo`)
	l.load(stacked + "server: {resources: {requests: {memory: 900Gi}}}\n")
	l.mustRefuseRestore(saved.Path, "server.resources.requests.memory")
}
