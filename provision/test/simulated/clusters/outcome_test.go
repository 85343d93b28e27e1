package clusters

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/coreos/go-semver/semver"
	"go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/wait"
	"muster/provision"
	"muster/provision/internal/engine"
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

// servers runs a test for musterd and for etcd, with the line of the inventory.
func servers(t *testing.T, test func(t *testing.T, server string)) {
	t.Parallel()
	for name, server := range map[string]string{"musterd": "", "etcd": "server: {binary: " + buildEtcd(t) + "}\n"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, server)
		})
	}
}

// putMegabytes writes 3 MB to ten keys.
func (l *lab) putMegabytes() {
	for i := range 10 {
		l.put(0, fmt.Sprint("large", i), strings.Repeat("v", 300_000))
	}
}

func TestRestoreNeedsAQuotaForTheSizeInUse(t *testing.T) {
	servers(t, func(t *testing.T, server string) {
		l := newLab(t, 1)
		l.load(server)
		l.mustApply()
		l.putMegabytes()
		full := l.mustBackup(snapshot.Place{Dir: l.dir, File: "full.db"})
		deleted, err := l.client(0).Delete(l.context(), "large", clientv3.WithPrefix())
		l.must(err)
		if server != "" { // etcd keeps free pages, and musterd has history that the restore compacts
			_, err = l.client(0).Compact(l.context(), deleted.Header.Revision, clientv3.WithCompactPhysical())
			l.must(err)
		}
		l.put(0, "k1", "v")
		emptied := l.mustBackup(snapshot.Place{Dir: l.dir, File: "emptied.db"})
		if emptied.Size < 3_000_000 {
			t.Fatalf("the snapshot has only %d bytes", emptied.Size)
		}
		l.load(server + "quota: 2MiB\n")
		l.mustRefuseRestore(full.Path, "would refuse writes with a quota of 2.0 MiB", "set quota: 8MiB")
		l.mustRestore(emptied.Path, agree)
		l.put(0, "k2", strings.Repeat("v", 500_000))
	})
}

func TestRecoverNamesTheQuotaThatItNeeds(t *testing.T) {
	servers(t, func(t *testing.T, server string) {
		l := newLab(t, 1)
		l.load(server)
		l.mustApply()
		l.putMegabytes()
		l.console(l.hosts[0], "systemctl stop musterd")
		l.load(server + "quota: 2MiB\n")
		_, err := l.recover(provision.RecoverOptions{})
		l.mustSay(err, "set quota: 8MiB")
		if warnings := fmt.Sprint(l.events.texts(engine.Warning)); strings.Contains(warnings, "size in use is unknown") {
			t.Error(warnings)
		}
		l.load(server + "quota: 8MiB\n")
		l.mustRecover(provision.RecoverOptions{})
		l.put(0, "k1", "v")
	})
}

func TestMoveNeedsAQuotaForTheData(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[0])
	l.mustApply()
	l.putMegabytes()
	l.mustNotJoin("quota: 2MiB\n", "the database of controller-0 has", "set quota: 8MiB")
}

func TestRestoredClusterIsInNoDowngrade(t *testing.T) {
	servers(t, func(t *testing.T, server string) {
		l := newLab(t, 1)
		l.load(server)
		l.mustApply()
		lower := semver.New(version.Version)
		lower.Minor--
		target := fmt.Sprintf("%d.%d", lower.Major, lower.Minor)
		downgrade := func(action clientv3.DowngradeAction) error {
			_, err := l.client(0).Downgrade(l.context(), action, target)
			return err
		}
		wait.NoError(t, "the downgrade is enabled", func() error { return downgrade(clientv3.DowngradeEnable) })
		l.put(0, "k1", "v")
		saved := l.mustBackup(snapshot.Place{Dir: l.dir})
		// Without a bump, nothing else makes the restore change the file.
		how := provision.RestoreOptions{File: saved.Path, Confirm: agree}
		if _, err := provision.Restore(l.context(), l.cluster, l.opts, how); err != nil {
			l.fatal(err)
		}
		status, err := l.client(0).Status(l.context(), l.cluster.Hosts[0].ClientURL())
		if l.must(err); status.DowngradeInfo.GetEnabled() {
			t.Fatalf("the restored cluster has the downgrade %v", status.DowngradeInfo)
		}
		wait.NoError(t, "the cluster has the version of its server", func() error { return downgrade(clientv3.DowngradeValidate) })
	})
}
