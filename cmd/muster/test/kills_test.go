package test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/kvserver/test/support/writer"
	"muster/pki"
	"muster/provision"
	"muster/provision/etcdclient"
	"muster/provision/simulated"
	"muster/provision/snapshot"
	"muster/provision/test/support/installers"
)

// simulatedCluster has the hosts of one test.
func simulatedCluster(t *testing.T) *simulated.Cluster {
	t.Helper()
	return simulatedClusterOf(t, simulated.ClusterOptions{})
}

func simulatedClusterOf(t *testing.T, opts simulated.ClusterOptions) *simulated.Cluster {
	t.Helper()
	opts.Dir, opts.Hosts = t.TempDir(), 3
	c, err := simulated.StartCluster(opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// writePause is the time between two writes. Without it the load takes a whole processor.
const writePause = 20 * time.Millisecond

// load writes through all members of a cluster.
type load struct {
	*writer.Writer
	client *clientv3.Client
}

func startLoad(t *testing.T, c *simulated.Cluster, ca []byte, pair pki.Pair) *load {
	t.Helper()
	config, err := etcdclient.TLS(ca, pair)
	if err != nil {
		t.Fatal(err)
	}
	var endpoints []string
	for _, h := range c.Hosts {
		endpoints = append(endpoints, fmt.Sprintf("https://%s:%d", h.Address(), h.Ports().Client))
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: config, Logger: zap.NewNop(), DialTimeout: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	l := &load{writer.Start(t, writePause, writer.ToStore(2*time.Second, client)), client}
	l.Await(10)
	return l
}

// loadOf is load with the certificates of a cluster that muster runs.
func loadOf(t *testing.T, c *simulated.Cluster) *load {
	t.Helper()
	dir := filepath.Join(filepath.Dir(c.Inventory), "practice-pki")
	var files [3][]byte
	for i, name := range []string{"ca.crt", "apiserver-etcd-client.crt", "apiserver-etcd-client.key"} {
		var err error
		if files[i], err = os.ReadFile(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return startLoad(t, c, files[0], pki.Pair{Cert: files[1], Key: files[2]})
}

// killSomewhere kills a run after a random number of events, and returns how many
// events to expect the next time.
func (w *workstation) killSomewhere(t *testing.T, random *rand.Rand, first, total int, args ...string) int {
	t.Helper()
	seen, last, killed := w.killRun(t, first+random.IntN(total-first), time.Duration(random.Int64N(int64(momentAfter))), args...)
	t.Logf("%s killed=%t after %.120s", args[0], killed, last)
	if killed {
		return total
	}
	return seen
}

// mustRest verifies that apply has no changes to make.
func (w *workstation) mustRest(t *testing.T, file string) {
	t.Helper()
	if result := w.mustApply(t, file); result.Changes != 0 || len(result.Status.Members) != 3 {
		t.Errorf("%d changes were left: %+v", result.Changes, result.Status)
	}
}

// killedReplacing kills replacements of a host that has lost its data.
func (w *workstation) killedReplacing(t *testing.T) {
	random := w.random(t)
	c := simulatedCluster(t)
	w.mustApply(t, c.Inventory)
	l := loadOf(t, c)
	total := 120
	for i := range (*kills + 29) / 30 {
		h := c.Hosts[(i+1)%3]
		if out, status := h.Console(t.Context(), "systemctl stop musterd.service && rm -rf /var/lib/muster"); status != 0 {
			t.Fatal(out)
		}
		replace := []string{"replace", h.Name(), "--yes", "-f", c.Inventory, "--binary-dir", w.programs}
		total = w.killSomewhere(t, random, 0, total, replace...)
		// If the new member is already running, apply completes the replacement.
		if out, err := w.command(replace...).CombinedOutput(); err != nil && !strings.Contains(string(out), "answers") {
			t.Fatalf("%v\n%s", err, out)
		}
		w.mustApply(t, c.Inventory)
		w.mustRest(t, c.Inventory)
	}
	l.MustBeIn(l.client)
}

// killedUpgrading kills runs of apply that install another server program.
func (w *workstation) killedUpgrading(t *testing.T) {
	random := w.random(t)
	c := simulatedCluster(t)
	w.mustApply(t, c.Inventory)
	l := loadOf(t, c)
	total := 100
	for i := range (*kills + 29) / 30 {
		next := w.nextPrograms(t, i)
		total = next.killSomewhere(t, random, 0, total, "apply", "--yes", "-f", c.Inventory, "--binary-dir", next.programs)
		next.mustApply(t, c.Inventory)
		next.mustRest(t, c.Inventory)
	}
	l.MustBeIn(l.client)
}

// nextPrograms returns a workstation with another server program.
func (w *workstation) nextPrograms(t *testing.T, build int) *workstation {
	t.Helper()
	server, err := os.ReadFile(filepath.Join(w.programs, "musterd"))
	if err != nil {
		t.Fatal(err)
	}
	ctl, err := filepath.Abs(filepath.Join(w.programs, "musterctl"))
	if err != nil {
		t.Fatal(err)
	}
	next := &workstation{home: w.home, muster: w.muster, programs: t.TempDir()}
	// Text after the last section of a program has no effect.
	if err := os.WriteFile(filepath.Join(next.programs, "musterd"), fmt.Appendf(server, "build %d", build), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(ctl, filepath.Join(next.programs, "musterctl")); err != nil {
		t.Fatal(err)
	}
	return next
}

// killedBackingUp kills backups. Every file with the name of a snapshot must be
// complete.
func (w *workstation) killedBackingUp(t *testing.T) {
	random := w.random(t)
	c := simulatedCluster(t)
	w.mustApply(t, c.Inventory)
	l := loadOf(t, c)
	dir := filepath.Join(t.TempDir(), "saved")
	backup := []string{"backup", dir, "--keep", "3", "-f", c.Inventory}
	total := 10
	for range (*kills + 9) / 10 {
		total = w.killSomewhere(t, random, 0, max(total, 1), backup...)
	}
	w.run(t, backup...)
	found, err := filepath.Glob(filepath.Join(dir, "*.db"))
	if err != nil || len(found) == 0 || len(found) > 3 {
		t.Errorf("%q, %v", found, err)
	}
	for _, path := range found {
		if _, err := snapshot.Check(t.Context(), path); err != nil {
			t.Error(err)
		}
	}
	w.mustRest(t, c.Inventory)
	l.MustBeIn(l.client)
}

// killedAdopting kills adoptions of clusters that etcdadm has installed. They keep
// running etcd or move to musterd, alternately.
func (w *workstation) killedAdopting(t *testing.T) {
	random := w.random(t)
	program := mustPrepare(t, etcdProgram)
	// The first half installs files that are not in use yet.
	totals := map[bool]int{true: 160, false: 240}
	turn := random.IntN(2)
	for i := range (*kills + 29) / 30 {
		inPlace := (i+turn)%2 == 1
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			c := simulatedCluster(t)
			old := installers.Cluster{
				Installer: provision.InstallerEtcdadm, Hosts: c.Hosts, Program: program, PKI: filepath.Join(t.TempDir(), "pki"),
			}
			bundle, err := old.Install(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			l := startLoad(t, c, bundle.CA, bundle.APIServerEtcdClient)
			if inPlace {
				text, err := os.ReadFile(c.Inventory)
				if err == nil {
					err = os.WriteFile(c.Inventory, fmt.Appendf(text, "server: {binary: %s, dataDir: /var/lib/etcd}\n", program), 0o600)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			adopt := []string{"adopt", "--yes", "-f", c.Inventory, "--binary-dir", w.programs}
			totals[inPlace] = w.killSomewhere(t, random, totals[inPlace]/2, totals[inPlace], adopt...)
			w.run(t, adopt...)
			w.mustRest(t, c.Inventory)
			l.MustBeIn(l.client)
		})
	}
}

// killedStacked kills runs of apply that create a stacked cluster, install another
// server and change the manifests.
func (w *workstation) killedStacked(t *testing.T) {
	random := w.random(t)
	c := simulatedClusterOf(t, simulated.ClusterOptions{Stacked: true})
	total := 150
	apply := func(w *workstation) []string {
		return []string{"apply", "--yes", "-f", c.Inventory, "--binary-dir", w.programs}
	}
	total = w.killSomewhere(t, random, 0, total, apply(w)...)
	w.mustApply(t, c.Inventory)
	l := loadOf(t, c)
	inventory, err := os.ReadFile(c.Inventory)
	if err != nil {
		t.Fatal(err)
	}
	for i := range (*kills + 19) / 20 {
		next := w
		if i%2 == 0 {
			next = w.nextPrograms(t, i)
		} else if err := os.WriteFile(c.Inventory, fmt.Appendf(bytes.Clone(inventory), "server: {flags: {heartbeat-interval: %d}}\n", 100+i), 0o600); err != nil {
			t.Fatal(err)
		}
		total = next.killSomewhere(t, random, 0, total, apply(next)...)
		next.mustApply(t, c.Inventory)
		next.mustRest(t, c.Inventory)
	}
	l.MustBeIn(l.client)
}

// killedAdoptingPods kills adoptions of the etcd of kubeadm, and runs that undo
// them.
func (w *workstation) killedAdoptingPods(t *testing.T) {
	random := w.random(t)
	c := simulatedClusterOf(t, simulated.ClusterOptions{Stacked: true})
	old := installers.Cluster{
		Installer: provision.InstallerKubeadm, Hosts: c.Hosts, Program: mustPrepare(t, etcdProgram), PKI: filepath.Join(t.TempDir(), "pki"),
	}
	bundle, err := old.Install(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	l := startLoad(t, c, bundle.CA, bundle.APIServerEtcdClient)
	adopt := []string{"adopt", "--yes", "-f", c.Inventory, "--binary-dir", w.programs}
	undo := append(adopt, "--undo")
	totals := map[bool]int{true: 100, false: 200}
	adopted := false
	for range (*kills + 19) / 20 {
		args := adopt
		if adopted {
			args = undo
		}
		totals[adopted] = w.killSomewhere(t, random, totals[adopted]/3, totals[adopted], args...)
		if !adopted && random.IntN(3) == 0 {
			w.run(t, undo...)
			continue
		}
		w.run(t, args...)
		if adopted = !adopted; adopted {
			w.mustRest(t, c.Inventory)
		}
	}
	l.MustBeIn(l.client)
}
