package clusters

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/snapshot"
)

// A cluster of etcd's own server is restored by etcd's own tool; with another
// server in the inventory, restoring changes a cluster from etcd to musterd,
// and back.
func TestRestoreOfEtcd(t *testing.T) {
	t.Parallel()
	l := newLab(t, *etcdMembers)
	etcd := "server: {binary: " + buildEtcd(t) + "}\n"
	l.load(etcd)
	l.accepts(provision.Outage)
	before := l.mustApply().Status.ClusterID
	l.put(0, "k1", "old")
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.put(0, "k1", "new")
	ids := map[string]bool{before: true}
	servers := []string{etcd, ""}
	if *etcdMembers > 1 {
		servers = append(servers, etcd)
	}
	for i, server := range servers {
		if i > 0 { // with what is there, rather than with what was saved first
			l.put(0, "k1", "old")
			saved = l.mustBackup(snapshot.Place{Dir: l.dir, File: strings.Repeat("s", i+1) + ".db"})
		}
		running := l.processes()
		l.load(strings.Replace(cmp.Or(server, "server: {}\n"), "{", "{flags: {no-such-flag: 1}, ", 1))
		_, err := provision.Restore(l.context(), l.cluster, l.opts, provision.RestoreOptions{File: saved.Path, Confirm: agree})
		if err == nil || !strings.Contains(err.Error(), "-no-such-flag") || !slices.Equal(running, l.processes()) {
			t.Fatalf("with an unknown flag: %v", err)
		}
		l.load(server)
		report := l.mustRestore(saved.Path, agree)
		if ids[report.Status.ClusterID] {
			t.Errorf("the cluster is %s again", report.Status.ClusterID)
		}
		ids[report.Status.ClusterID] = true
		for host := range l.hosts {
			if keys := l.keys(host); len(keys) != 1 || keys["k1"] != "old" {
				t.Errorf("after %d restores controller-%d has %v", i+1, host, keys)
			}
			root := l.hosts[host].Path("/var/lib")
			if _, err := os.Stat(filepath.Join(root, "muster/member.json")); (err == nil) != (server == "") {
				t.Errorf("another server than the inventory's has made the data: %v", err)
			}
			if _, err := os.Stat(filepath.Join(root, "muster.restoring")); !os.IsNotExist(err) {
				t.Errorf("the unpacked snapshot is left: %v", err)
			}
			if found := l.asides(host); len(found) != i+1 {
				t.Errorf("controller-%d keeps %q", host, found)
			}
		}
		if again := l.mustApply(); again.Changes != 0 || again.Status.ClusterID != report.Status.ClusterID {
			t.Errorf("%d changes afterwards: %q", again.Changes, l.events.texts(engine.Changed))
		}
	}
}

func TestRestoreOfEtcdInterrupted(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.load("server: {binary: " + buildEtcd(t) + "}\n")
	l.interruptRestores()
}
