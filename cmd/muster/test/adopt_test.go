package test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"muster/provision"
	"muster/provision/simulated"
	"muster/provision/test/support/installers"
)

// adopts runs the two commands of the documentation: inspect the hosts, then take
// over the cluster.
func (w *workstation) adopts(t *testing.T) {
	c, err := simulated.StartCluster(simulated.ClusterOptions{Dir: t.TempDir(), Hosts: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	h := c.Hosts[0]
	old := installers.Cluster{Installer: provision.InstallerKubespray, Hosts: c.Hosts, Program: mustPrepare(t, etcdProgram),
		PKI: filepath.Join(t.TempDir(), "pki"), Flags: map[string]string{"heartbeat-interval": "150", "proxy": "off"}}
	bundle, err := old.Install(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Dir(c.Inventory)
	hostKey, err := os.ReadFile(filepath.Join(dir, h.Name(), "host_key"))
	if err != nil {
		t.Fatal(err)
	}
	key, err := ssh.ParsePrivateKey(hostKey)
	if err != nil {
		t.Fatal(err)
	}
	at := h.Address() + ":" + strconv.Itoa(h.Ports().SSH)
	if err := os.MkdirAll(filepath.Join(w.home, ".ssh"), 0o700); err != nil {
		t.Fatal(err)
	}
	known := filepath.Join(w.home, ".ssh", "known_hosts")
	if err := os.WriteFile(known, []byte(knownhosts.Line([]string{knownhosts.Normalize(at)}, key.PublicKey())+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(known)
	l := startLoad(t, c, bundle.CA, bundle.APIServerEtcdClient)

	mustContain(t, w.run(t, "top", "--interval", "200ms", "--identity-file", filepath.Join(dir, "id_ed25519"), "--host", "root@"+at), " of 2.0 GiB)", "they are from a snapshot")

	file := filepath.Join(t.TempDir(), "mine.yaml")
	mustContain(t, w.run(t, "adopt", "--rehearse", "-f", file, "--binary-dir", w.programs, "--identity-file", filepath.Join(dir, "id_ed25519"), "root@"+at),
		"equal in etcd and musterd\n  size ", "flag proxy is dropped: ", "--skip-tags=etcd", "no host was changed")
	cmd := w.command("adopt", "-f", file, "--cluster", "mine", "--identity-file", filepath.Join(dir, "id_ed25519"), "root@"+at)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{
		"cluster mine runs etcd with 1 member, database size ", "installed by kubespray (etcd.service), data in /var/lib/etcd",
		"Move mine to musterd (musterd.service, data in /var/lib/muster)\n",
		"flag proxy is dropped: ", "; no host was changed\nnext: muster adopt -f " + file,
	} {
		if !strings.Contains(string(out), want) {
			t.Errorf("it does not say %q:\n%s", want, out)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil || !strings.Contains(string(text), "heartbeat-interval: \"150\"") {
		t.Errorf("%v\n%s", err, text)
	}
	mustHaveDefaults(t, string(text), "heartbeat-interval", "snapshot-count")
	mustContain(t, w.run(t, "top", "--interval", "200ms", "-f", file), "they are from a snapshot")
	if out, err := w.command("adopt", "-f", file, "--binary-dir", w.programs).CombinedOutput(); err == nil || !strings.Contains(string(out), "standard input is not a terminal") {
		t.Errorf("without a question: %v\n%s", err, out)
	}
	story := w.run(t, "adopt", "-f", file, "--yes", "--binary-dir", w.programs)
	if !strings.Contains(story, "cluster mine is adopted and verified: ") || !strings.Contains(story, ", writes were refused for ") {
		t.Errorf("it says\n%s", story)
	}
	if again := w.mustApply(t, file); again.Changes != 0 {
		t.Errorf("%d changes were left", again.Changes)
	}
	if out, err = w.command("adopt", "-f", file, "--undo").CombinedOutput(); err == nil {
		t.Errorf("undone without a question:\n%s", out)
	}
	mustContain(t, string(out), "Return mine to its old members", "standard input is not a terminal")
	story = w.run(t, "adopt", "-f", file, "--undo", "--yes")
	if !strings.Contains(story, "cluster mine is back on its old members: ") || !strings.Contains(story, ", writes were refused for ") {
		t.Errorf("it says\n%s", story)
	}
	if out, _ := w.command("status", "-f", file).CombinedOutput(); !strings.Contains(string(out), "error: an etcd that muster does not operate") {
		t.Errorf("status after the return:\n%s", out)
	}
	l.MustBeIn(l.client)
}
