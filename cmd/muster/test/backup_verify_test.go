package test

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/pki"
	"muster/provision"
	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/maintenance/verify"
	"muster/provision/remote"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

// TestVerifyOnMacOS compares the hash that a workstation without simulated hosts computes with
// that of musterd. The script continuous.txtar covers Linux.
func TestVerifyOnMacOS(t *testing.T) {
	t.Parallel()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	w, ctx := newWorkstation(t), t.Context()
	hosts, err := simulated.StartCluster(simulated.ClusterOptions{Dir: t.TempDir(), Hosts: 1})
	must(hosts, err)
	defer hosts.Close()
	w.mustApply(t, hosts.Inventory)
	text, err := os.ReadFile(hosts.Inventory)
	must(text, err)
	cluster, _, err := inventory.Load(hosts.Inventory, bytes.NewReader(text))
	must(cluster, err)
	ca, pair, err := pki.OpenClient(cluster.PKI.Dir)
	must(ca, err)
	config, err := etcdclient.TLS(ca, pair)
	must(config, err)
	client, err := etcdclient.Connect("", cluster.Hosts[0].ClientURL(), config, new(net.Dialer).DialContext)
	must(client, err)
	defer client.Close()

	o := provision.Options{SSH: remote.Options{SSHDir: filepath.Dir(hosts.Inventory), ConfigFiles: []string{}, AgentSocket: "none"}}
	save := func() string {
		t.Helper()
		saved, err := provision.Backup(ctx, cluster, o, snapshot.Place{Dir: t.TempDir()})
		must(saved, err)
		return saved.Path
	}
	expect := func(what, file string, compared bool) {
		t.Helper()
		got, err := verify.Backup(ctx, cluster, o, verify.Request{Name: file, File: file, InProcess: true})
		if err != nil || got.Compared != compared {
			t.Errorf("%s: %+v, %v; want compared: %t", what, got, err, compared)
		}
	}
	lease, err := client.Grant(ctx, 3600)
	must(lease, err)
	must(client.Put(ctx, "leased", "one", clientv3.WithLease(lease.ID)))
	must(client.Put(ctx, "deleted", "one"))
	must(client.Delete(ctx, "deleted"))
	first := save()
	put, err := client.Put(ctx, "later", "one")
	must(put, err)
	expect("before a compaction", first, true)

	must(client.Compact(ctx, put.Header.Revision, clientv3.WithCompactPhysical()))
	must(client.Put(ctx, "later", "two"))
	second := save()
	expect("of a compacted revision", first, false)
	expect("after a compaction", second, true)

	// A cluster that does not answer is not one that has compacted the revision.
	must(nil, hosts.Close())
	got, err := verify.Backup(ctx, cluster, o, verify.Request{Name: second, File: second, InProcess: true})
	if err != nil || got.Compared || got.Unreached == "" || got.Keys == 0 {
		t.Errorf("a file without the cluster: %+v, %v", got, err)
	}
	got, err = verify.Backup(ctx, cluster, o, verify.Request{Name: second, File: second, State: &provision.ArchivedState{}, InProcess: true})
	if err == nil || !strings.Contains(err.Error(), "cannot be compared with cluster") || !strings.Contains(hint.Of(err), "muster status") {
		t.Errorf("without the cluster: %+v, %v", got, err)
	}
}
