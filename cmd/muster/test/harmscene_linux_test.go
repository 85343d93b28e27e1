package test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"gopkg.in/yaml.v3"

	"muster/cmd/muster/internal/inventories"
	"muster/kvserver/test/support/wait"
	"muster/provision"
	"muster/provision/etcdclient"
	"muster/provision/inventory"
	"muster/provision/simulated"
)

// scene is a set of simulated hosts, and a workstation whose inventory has some of them.
type scene struct {
	*workstation
	t     *testing.T
	hosts []*simulated.Host
	dir   string
	// entries are those of all hosts, and fields the inventory.
	entries []any
	fields  map[string]any
}

func newScene(t *testing.T, hosts int) *scene {
	s := &scene{workstation: newWorkstation(t), t: t, dir: t.TempDir()}
	s.muster = filepath.Join(t.TempDir(), "muster") // ctl needs musterctl beside it
	s.must(installBeside(s.muster, s.programs))
	c, err := simulated.StartCluster(simulated.ClusterOptions{Dir: s.dir, Hosts: hosts})
	s.must(err)
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	text, err := os.ReadFile(c.Inventory)
	s.must(errors.Join(err, yaml.Unmarshal(text, &s.fields), os.Remove(c.Inventory)))
	s.hosts, s.entries = c.Hosts, s.fields["controllers"].([]any)
	s.set("controllers", s.entries)
	return s
}

func (s *scene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) path(name string) string { return filepath.Join(s.dir, name) }

// set replaces a key of the inventory. A string is YAML, and an empty one deletes the key.
func (s *scene) set(key string, value any) {
	if text, isYAML := value.(string); isYAML {
		value = nil
		s.must(yaml.Unmarshal([]byte(text), &value))
	}
	if s.fields[key] = value; value == nil {
		delete(s.fields, key)
	}
	text, err := yaml.Marshal(s.fields)
	s.must(errors.Join(err, os.WriteFile(s.path(inventories.DefaultFile), text, 0o600)))
}

// use makes some hosts the controllers.
func (s *scene) use(from, to int) { s.set("controllers", s.entries[from:to]) }

func (s *scene) useEtcd() {
	s.set("server", fmt.Sprintf("{binary: %q}", mustPrepare(s.t, etcdProgram)))
}

func (s *scene) cluster() *inventory.Cluster {
	file, err := os.Open(s.path(inventories.DefaultFile))
	s.must(err)
	defer file.Close()
	c, _, err := inventory.Load(file.Name(), file)
	s.must(err)
	return c
}

// outcome is how a command has ended. changes are those that it has reported.
type outcome struct {
	code    int
	text    string
	changes []string
}

func (s *scene) run(args ...string) (o outcome) {
	if slices.Contains([]string{"adopt", "apply", "plan", "recover", "replace", "restore"}, args[0]) {
		args = append(slices.Clone(args), "--binary-dir", s.programs)
	}
	events := filepath.Join(s.t.TempDir(), "events")
	cmd := s.command(append([]string{"--events", events}, args...)...)
	cmd.Dir = s.dir
	text, _ := cmd.CombinedOutput() // the exit code shows a failure
	lines, _ := os.ReadFile(events) // a usage error leaves none
	for line := range bytes.Lines(lines) {
		if e := (jsonEvent{}); json.Unmarshal(line, &e) == nil && e.Kind == "changed" {
			o.changes = append(o.changes, e.Text)
		}
	}
	o.code, o.text = cmd.ProcessState.ExitCode(), string(text)
	return o
}

func (s *scene) mustRun(args ...string) string {
	s.t.Helper()
	o := s.run(args...)
	if o.code != 0 {
		s.t.Fatalf("muster %s: exit code %d\n%s", strings.Join(args, " "), o.code, o.text)
	}
	return o.text
}

// install creates the cluster, with one key.
func (s *scene) install() {
	s.t.Helper()
	s.mustRun("apply", "--yes")
	s.put("precious")
}

func (s *scene) put(value string) { s.mustRun("ctl", "--", "put", "key", value) }

// has waits for the value of the key, because members may be starting.
func (s *scene) has(value string) {
	s.t.Helper()
	wait.Eventually(s.t, "the key is "+value, func() bool {
		return strings.HasSuffix("\n"+s.run("ctl", "--", "get", "key", "--print-value-only").text, "\n"+value+"\n")
	})
}

func (s *scene) sh(host int, script string) string {
	s.t.Helper()
	out, status := s.hosts[host].Console(s.t.Context(), script)
	if status != 0 {
		s.t.Fatalf("%s: exit status %d\n%s", script, status, out)
	}
	return out
}

func (s *scene) runsEtcd() bool {
	return !strings.Contains(s.sh(0, "musterd --version"), "musterd Version")
}

// apiServers lets a process on each of some hosts look like a kube-apiserver that uses only the first member.
func (s *scene) apiServers(hosts ...int) {
	var listed []any
	ca, err := os.ReadFile(s.path("practice-pki/ca.crt"))
	s.must(err)
	for _, i := range hosts {
		entry := s.entries[i].(map[string]any)
		listed = append(listed, map[string]any{"name": entry["name"], "address": entry["address"], "ssh": entry["ssh"]})
		for name, content := range map[string]string{
			"../stat": "btime 4000000000\n", "comm": "kube-apiserver\n", "stat": "7 (x)" + strings.Repeat(" 0", 30),
			"cgroup": "0::/user.slice/session-1.scope\n", "status": "Uid:\t0\t0\t0\t0\n", "root/ca.crt": string(ca),
			"cmdline": "kube-apiserver\x00--secure-port=0\x00--etcd-cafile=/ca.crt\x00--etcd-servers=" + s.cluster().Hosts[0].ClientURL(),
		} {
			file := s.hosts[i].Path("/proc/7/" + name)
			s.must(errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(content), 0o644)))
		}
	}
	s.set("kubernetes", map[string]any{"apiservers": listed})
}

// expiredClient leaves a client that works only through the connection that it has.
func (s *scene) expiredClient() {
	c := s.cluster()
	spec, store := provision.CertificateSpec(c), provision.Certificates(c, provision.Options{})
	spec.LeafLifetime = 5 * time.Second
	wait.Eventually(s.t, "a connection before the end of its certificate", func() bool {
		pair, _, err := store.Client(s.t.Context(), spec, "plugin")
		s.must(err)
		config, err := etcdclient.TLS(store.Trusted(), pair)
		s.must(err)
		client, err := etcdclient.Connect("", c.Hosts[0].ClientURL(), config, new(net.Dialer).DialContext)
		s.must(err)
		s.t.Cleanup(func() { client.Close() })
		ctx, cancel := context.WithTimeout(s.t.Context(), spec.LeafLifetime)
		defer cancel()
		_, err = client.Get(ctx, "key")
		return err == nil
	})
	s.must(os.RemoveAll(s.path("practice-pki/clients")))
	wait.Eventually(s.t, "the end of the certificate", func() bool { return strings.Contains(s.run("status").text, "expired on") })
}

// loseData empties the data directory of the first host.
func (s *scene) loseData() { s.sh(0, "systemctl stop musterd && rm -r /var/lib/muster") }

func (s *scene) damageLedger() {
	s.must(os.MkdirAll(s.path("practice-backups"), 0o700))
	s.must(os.WriteFile(s.path("practice-backups/ledger.json"), []byte("{"), 0o600))
}
