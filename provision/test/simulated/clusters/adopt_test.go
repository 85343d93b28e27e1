package clusters

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/kvserver/test/support/writer"
	"muster/pki"
	"muster/provision"
	"muster/provision/etcdclient"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/simulated"
	"muster/provision/test/support/installers"
)

var adopted = flag.Int("adopted", 1, "how many members the etcds have that are taken over; with 3, those of every installer in both ways, which takes two minutes")

// allInstallers are those whose etcds are taken over in one way. What is tested
// elsewhere in any case is left out of a short run.
func allInstallers(short oldetcd.Installer) []oldetcd.Installer {
	if *adopted < 3 {
		return []oldetcd.Installer{short}
	}
	return []oldetcd.Installer{oldetcd.Kubeadm, oldetcd.Etcdadm, oldetcd.Kubespray}
}

// adoptionLab is a lab whose hosts have an etcd of somebody else's.
type adoptionLab struct {
	*lab
	old     installers.Cluster
	bundle  pki.Bundle
	clients []*clientv3.Client // with the old certificates
}

func newAdoption(t *testing.T, installer oldetcd.Installer, members int, adjust ...func(*installers.Cluster)) *adoptionLab {
	t.Helper()
	program := buildEtcd(t)
	l := newLab(t, members, func(_ int, o *simulated.HostOptions) { o.Kubelet = installer == oldetcd.Kubeadm })
	a := &adoptionLab{
		lab: l, old: installers.Cluster{Installer: installer, Hosts: l.hosts, Program: program, PKI: filepath.Join(l.dir, "old-pki")},
	}
	for _, f := range adjust {
		f(&a.old)
	}
	var err error
	if a.bundle, err = a.old.Install(l.context()); err != nil {
		t.Fatal(err)
	}
	config, err := etcdclient.TLS(a.bundle.CA, a.bundle.APIServerEtcdClient)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range l.hosts {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{fmt.Sprintf("https://127.0.0.1:%d", h.Ports().Client)}, TLS: config, Logger: zap.NewNop(), DialTimeout: 10 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		a.clients = append(a.clients, client)
	}
	a.await(a.clients...)
	return a
}

// await waits until every one of some members takes part in the cluster.
func (a *adoptionLab) await(clients ...*clientv3.Client) {
	a.t.Helper()
	ctx := a.context()
	for _, c := range clients {
		for {
			_, err := c.Get(ctx, "any")
			if err == nil {
				break
			}
			if ctx.Err() != nil {
				a.t.Fatalf("the old etcd does not serve: %v", err)
			}
		}
	}
}

// fill writes keys, a lease and a history that is compacted in part.
func (a *adoptionLab) fill() {
	a.t.Helper()
	ctx, c := a.context(), a.clients[0]
	lease, err := c.Grant(ctx, 3600)
	if err == nil {
		_, err = c.Put(ctx, "/leased", "1", clientv3.WithLease(lease.ID))
	}
	for i := range 20 {
		if err == nil {
			_, err = c.Put(ctx, fmt.Sprintf("/registry/pods/%d", i%7), fmt.Sprint(i))
		}
	}
	if err == nil {
		_, err = c.Compact(ctx, 10)
	}
	if err != nil {
		a.t.Fatal(err)
	}
}

// loaded starts a writer to the first member, with the certificates that it has.
func (a *adoptionLab) loaded() *writer.Writer {
	w := writer.Start(a.t, writePause, writer.ToStore(2*time.Second, a.clients[0]))
	w.Await(10)
	return w
}

func (a *adoptionLab) adopt(how provision.AdoptOptions) (*provision.AdoptReport, error) {
	a.t.Helper()
	a.events.reset()
	report, err := provision.Adopt(a.context(), a.cluster, a.opts, how)
	if err == nil {
		a.t.Logf("%d changes in %v, a pause of %v", report.Changes, report.Elapsed, report.Pause)
	}
	return report, err
}

func (a *adoptionLab) mustAdopt() *provision.AdoptReport {
	a.t.Helper()
	report, err := a.adopt(provision.AdoptOptions{})
	if err != nil {
		a.fatal(err)
	}
	if !report.Status.Healthy || len(report.Status.Members) != len(a.hosts) {
		a.t.Fatalf("status afterwards: %+v", report.Status)
	}
	a.mustHaveNoDrift()
	return report
}

// mustRest demands that neither apply nor adopt has anything left to do.
func (a *adoptionLab) mustRest() {
	a.t.Helper()
	a.mustBeDone()
	defer func(before bool) { a.opts.AskKubernetes = before }(a.opts.AskKubernetes)
	a.opts.AskKubernetes = true // as the command does
	if again := a.mustAdopt(); again.Changes != 0 {
		a.t.Errorf("adopt again makes %d changes: %q", again.Changes, a.events.texts(engine.Changed))
	}
}

// inPlace is the inventory's part that leaves the cluster as etcd.
func (a *adoptionLab) inPlace() string {
	return "server: {binary: " + a.old.Program + ", dataDir: /var/lib/etcd}\n"
}

// mustKeepOld demands that what ran the old members is still there, and does
// not run.
func (a *adoptionLab) mustKeepOld() {
	a.t.Helper()
	for _, h := range a.hosts {
		kept := oldetcd.UnitPath
		if a.old.Installer == oldetcd.Kubeadm {
			kept = "/etc/kubernetes/etcd.yaml.before-muster"
			if _, err := os.Stat(h.Path(oldetcd.ManifestPath)); !os.IsNotExist(err) {
				a.t.Errorf("%s still has its manifest: %v", h.Name(), err)
			}
		} else if s := h.UnitState(oldetcd.UnitName); s["ActiveState"] != "inactive" || s["UnitFileState"] != "disabled" {
			a.t.Errorf("%s: %s is %s and %s", h.Name(), oldetcd.UnitName, s["ActiveState"], s["UnitFileState"])
		}
		for _, path := range []string{kept, "/var/lib/etcd/member/snap/db"} {
			if _, err := os.Stat(h.Path(path)); err != nil {
				a.t.Error(err)
			}
		}
	}
}

// An etcd stays etcd, with its data, its ID and its CA: its members are taken
// over one at a time while a client writes with the certificate it has.
func TestAdoptInPlace(t *testing.T) {
	t.Parallel()
	for _, installer := range allInstallers(oldetcd.Kubeadm) {
		t.Run(string(installer), func(t *testing.T) {
			t.Parallel()
			a := newAdoption(t, installer, 3)
			a.fill()
			before, err := a.clients[0].MemberList(a.context())
			if err != nil {
				t.Fatal(err)
			}
			w := a.loaded()
			a.load(a.inPlace())
			report := a.mustAdopt()
			if id := fmt.Sprintf("%x", before.Header.ClusterId); report.Status.ClusterID != id || report.Pause != 0 {
				t.Errorf("the cluster is %s, was %s; a pause of %v", report.Status.ClusterID, id, report.Pause)
			}
			if told := a.events.texts(engine.Warning); !slices.ContainsFunc(told, func(s string) bool { return strings.Contains(s, "is the private key of the CA") }) {
				t.Errorf("nothing is said of the CA key on the hosts: %q", told)
			}
			w.MustBeIn(a.client(0))
			a.mustKeepOld()
			ca, err := os.ReadFile(filepath.Join(a.cluster.PKI.Dir, "ca.crt"))
			if err != nil || string(ca) != string(a.bundle.CA) {
				t.Errorf("the CA is another one: %v", err)
			}
			a.mustRest()
			if unit := a.sh(0, "cat /etc/systemd/system/musterd.service"); strings.Contains(unit, "compaction") {
				t.Errorf("the etcd no longer keeps its history:\n%s", unit)
			}

			// A run that ended between the start and its record is gone on with.
			record, process := a.hosts[0].Path("/etc/muster/adopted.json"), a.hosts[0].UnitState("musterd.service")["MainPID"]
			text, err := os.ReadFile(record)
			if err == nil {
				err = os.WriteFile(record, []byte(strings.Replace(string(text), `,"done":true`, "", 1)), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			a.mustAdopt()
			if now := a.hosts[0].UnitState("musterd.service")["MainPID"]; now != process {
				t.Errorf("the member was restarted: process %s, was %s", now, process)
			}
			a.mustRest()
		})
	}
}

// An etcd becomes a musterd. What was acknowledged before writes were refused is
// there, what was tried meanwhile is not half there, and the old data is kept.
func TestAdoptToMusterd(t *testing.T) {
	t.Parallel()
	for _, installer := range allInstallers(oldetcd.Etcdadm) {
		t.Run(string(installer), func(t *testing.T) {
			t.Parallel()
			a := newAdoption(t, installer, *adopted)
			a.fill()
			w := a.loaded()
			report := a.mustAdopt()
			if report.Pause <= 0 {
				t.Errorf("a pause of %v", report.Pause)
			}
			w.MustBeIn(a.client(0))
			a.mustKeepOld()
			leases, err := a.client(0).Leases(a.context())
			if err != nil || len(leases.Leases) != 1 {
				t.Errorf("leases %v, %v", leases, err)
			}
			for _, h := range a.hosts {
				if _, err := os.Stat(h.Path("/var/lib/muster/member.json")); err != nil {
					t.Errorf("%s does not run musterd: %v", h.Name(), err)
				}
			}
			a.mustRest()
		})
	}
}

// A new member that does not come up gives way to the old one.
func TestAdoptUndone(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Kubespray, 1)
	a.fill()
	inventories := []string{
		"server: {flags: {no-such-flag: \"1\"}}\n",
		"server: {binary: " + a.old.Program + ", dataDir: /var/lib/etcd, flags: {auth-token: unknown}}\n", // only a real start refuses that
	}
	for i, inventory := range inventories {
		a.load(inventory)
		report, err := a.adopt(provision.AdoptOptions{})
		var failure *provision.Failure
		if !errors.As(err, &failure) || !strings.Contains(failure.Hint(), "run muster adopt again") {
			t.Fatalf("%+v, %v", report, err)
		}
		a.await(a.clients...)
		if _, err := a.clients[0].Put(a.context(), fmt.Sprintf("/after/%d", i), "x"); err != nil {
			t.Errorf("the old etcd does not take writes: %v", err)
		}
		h := a.hosts[0]
		if s := h.UnitState(oldetcd.UnitName); s["ActiveState"] != "active" || s["UnitFileState"] != "enabled" {
			t.Errorf("%s is %s and %s", oldetcd.UnitName, s["ActiveState"], s["UnitFileState"])
		}
		if s := h.UnitState("musterd.service"); s["ActiveState"] == "active" || s["UnitFileState"] == "enabled" {
			t.Errorf("musterd.service is %s and %s", s["ActiveState"], s["UnitFileState"])
		}
	}
	a.load("")
	a.mustAdopt()
	a.mustRest()
	if got, err := a.client(0).Get(a.context(), "/after/", clientv3.WithPrefix()); err != nil || got.Count != int64(len(inventories)) {
		t.Errorf("%v, %v", got, err)
	}
}
