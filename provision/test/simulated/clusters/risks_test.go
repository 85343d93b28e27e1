package clusters

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"muster/provision"
	"muster/provision/plan"
	"muster/provision/snapshot"
)

// Only the hosts use backup.proxy, and nothing listens at the endpoint.
func TestBucketThatOnlyTheHostsReach(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	backup := l.refusingBucket(s3mem.New(), new(atomic.Bool))
	l.load(strings.Replace(backup, "endpoint: ", `every: 1s, endpoint: "http://127.0.0.1:1", proxy: `, 1))
	l.mustApply()
	l.awaitArchived(l.put(0, "k1", "v"), 1)
	state, err := provision.SaveFromArchive(l.context(), l.cluster, l.opts, provision.ArchiveRequest{Place: provision.ArchivePlace(l.cluster)})
	if err != nil || state.Keys != 1 {
		t.Errorf("the newest state is %+v, %v", state, err)
	}
	if left := l.glob(0, "/run/muster-probe-*"); len(left) > 0 {
		t.Errorf("%q are left", left)
	}
}

func TestCAThatLeavesIsARisk(t *testing.T) {
	t.Parallel()
	l, other := newLab(t, 1), newLab(t, 1)
	other.mustApply() // a newer CA would make the directory outdated
	l.mustApply()
	file := filepath.Join(l.cluster.PKI.Dir, "ca.crt")
	own, err := os.ReadFile(file)
	l.must(err)
	ofClients, err := os.ReadFile(filepath.Join(other.cluster.PKI.Dir, "ca.crt"))
	l.must(err)
	l.must(os.WriteFile(file, slices.Concat(own, ofClients), 0o600))
	l.mustApply()

	l.must(os.WriteFile(file, own, 0o600))
	if risks := l.mustPlan().Risks; !slices.ContainsFunc(risks, func(r plan.Risk) bool { return r.Code == "ca-removed" }) {
		t.Errorf("the plan has the risks %+v", risks)
	}
	l.mustFail("--accept-risk ca-removed")
	l.accepts(provision.Outage)
	l.mustApply()
}

func TestRestoreRecommendsNoStateThatWasGivenUp(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	first := l.mustBackup(snapshot.Place{Dir: l.dir, File: "first.db"})
	l.put(0, "k1", "given up")
	l.sh(0, "systemctl start musterd-backup.service")
	l.mustRestore(first.Path, agree)
	l.put(0, "k2", "v")
	second := l.mustBackup(snapshot.Place{Dir: l.dir, File: "second.db"})
	l.sh(0, "systemctl stop musterd; echo damaged >/var/lib/muster/member.json")
	l.accepts(provision.LostWrites)
	if _, asked := l.restoreByDefault(second.Path); asked.Instead != "" || len(asked.Further) > 0 {
		t.Errorf("the question recommends %q, because of %q", asked.Instead, asked.Further)
	}
}
