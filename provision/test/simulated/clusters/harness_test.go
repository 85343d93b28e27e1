package clusters

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/kvserver/test/support/tier"
	"muster/provision"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/provision/simulated"
	"muster/provision/test/support/testenv"
)

func TestMain(m *testing.M) {
	testenv.PrepareForClusters()
	os.Exit(m.Run())
}

// writePause is the time between two writes of a client. Without it the client takes a whole processor.
const writePause = 20 * time.Millisecond

// lab is an inventory, the simulated hosts in it, and a workstation.
type lab struct {
	t       *testing.T
	dir     string
	hosts   []*simulated.Host
	key     ssh.PublicKey
	cluster *inventory.Cluster
	events  *recorder
	opts    provision.Options
	// countsTraffic keeps apply from reading the cluster once more.
	countsTraffic bool
}

// newLab starts n simulated hosts. What adjust changes in a host's options
// holds for that host. The programs to install are launchers. With -short, or in another shard, the test is skipped.
func newLab(t *testing.T, n int, adjust ...func(i int, o *simulated.HostOptions)) *lab {
	t.Helper()
	tier.ShardWhole(t)
	return newLabWith(t, testenv.Launchers(t), n, adjust...)
}

// newLabWith takes the directory of the programs. A test that installs none needs none, and also runs with -short.
func newLabWith(t *testing.T, programs string, n int, adjust ...func(i int, o *simulated.HostOptions)) *lab {
	t.Helper()
	l := &lab{t: t, dir: t.TempDir(), events: &recorder{t: t}}
	l.makeKey()
	for i := range n {
		o := simulated.HostOptions{Name: fmt.Sprintf("controller-%d", i), Dir: filepath.Join(l.dir, fmt.Sprintf("host-%d", i)), AuthorizedKey: l.key}
		for _, f := range adjust {
			f(i, &o)
		}
		h, err := simulated.StartHost(o)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := h.Close(); err != nil {
				t.Error(err)
			}
		})
		l.hosts = append(l.hosts, h)
	}
	l.opts = provision.Options{
		SSH:          remote.Options{SSHDir: filepath.Join(l.dir, ".ssh"), ConfigFiles: []string{}, AgentSocket: "none", RetryFor: 2 * time.Second},
		BinaryDir:    programs,
		ReadyTimeout: 30 * time.Second,
		Reporter:     l.events,
	}
	l.load("")
	return l
}

// row runs a subtest on the hosts of the lab, and removes their faults afterwards.
func (l *lab) row(name string, test func(t *testing.T)) {
	l.t.Run(name, func(t *testing.T) {
		change(t, &l.t, t)
		defer l.injectAll(simulated.Faults{})
		test(t)
	})
}

// accepts lets all later operations do some kinds of harm.
func (l *lab) accepts(kinds ...provision.HarmKind) {
	l.opts.Accept = func(_ context.Context, h provision.Harm) (bool, error) { return slices.Contains(kinds, h.Kind), nil }
}

// change sets a variable until the end of a test.
func change[T any](t *testing.T, variable *T, value T) {
	before := *variable
	t.Cleanup(func() { *variable = before })
	*variable = value
}

func (l *lab) makeKey() {
	l.t.Helper()
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		l.t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		l.t.Fatal(err)
	}
	l.key = signer.PublicKey()
	block, err := ssh.MarshalPrivateKey(private, "test")
	if err != nil {
		l.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(l.dir, "id"), pem.EncodeToMemory(block), 0o600); err != nil {
		l.t.Fatal(err)
	}
}

// load makes the inventory of all hosts, with further YAML at the top level.
func (l *lab) load(extra string) {
	l.t.Helper()
	l.loadHosts(extra, l.hosts...)
}

func (l *lab) loadHosts(extra string, hosts ...*simulated.Host) {
	l.t.Helper()
	var b strings.Builder
	fmt.Fprintf(&b, "cluster: test\n%sssh:\n  user: root\n  identityFile: %s\ncontrollers:\n", extra, filepath.Join(l.dir, "id"))
	for _, h := range hosts {
		p := h.Ports()
		fmt.Fprintf(&b, "  - name: %s\n    address: 127.0.0.1\n    ssh: {port: %d, hostKey: %q}\n    server: {clientPort: %d, peerPort: %d, metricsPort: %d}\n",
			h.Name(), p.SSH, h.Fingerprint(), p.Client, p.Peer, p.Metrics)
	}
	l.loadText(b.String())
}

func (l *lab) loadText(text string) {
	l.t.Helper()
	cluster, _, err := inventory.Load(filepath.Join(l.dir, "inventory.yaml"), strings.NewReader(text), inventory.AllowLoopback())
	if err != nil {
		l.t.Fatalf("%v\n%s", err, text)
	}
	l.cluster = cluster
}

func (l *lab) context() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	l.t.Cleanup(cancel)
	return ctx
}

// state returns what an operation begins with, for a test that takes single steps.
func (l *lab) state(operation string) *converge.State {
	l.t.Helper()
	dialer, err := remote.NewDialer(l.opts.SSH)
	l.must(err)
	run := &engine.Run{Operation: operation, Cluster: l.cluster, Dialer: dialer, Reporter: l.events, Log: slog.New(slog.DiscardHandler)}
	s, err := converge.New(run, provision.Certificates(l.cluster, l.opts), nil, l.opts.ReadyTimeout)
	l.must(err)
	l.t.Cleanup(func() { _ = errors.Join(s.Close(), dialer.Close()) })
	return s
}

func (l *lab) apply() (*provision.Report, error) {
	l.t.Helper()
	l.events.reset()
	begun := time.Now()
	report, err := provision.Apply(l.context(), l.cluster, l.opts)
	l.t.Logf("apply took %v: %v", time.Since(begun).Round(time.Millisecond), err)
	if err == nil && !l.countsTraffic {
		l.mustHaveNoDrift()
	}
	return report, err
}

// mustHaveNoDrift reads the cluster as status does. It leaves out the end of status, whose notes in the state file and on
// the hosts would stand in for those that the operation under test has to make.
func (l *lab) mustHaveNoDrift() {
	l.t.Helper()
	s, ctx := l.state("status"), l.context()
	defer s.Close()
	withoutHooks := *l.cluster
	withoutHooks.Hooks = nil
	s.Cluster, s.Reporter = &withoutHooks, &recorder{t: l.t}
	unreachable := make([]error, len(s.Hosts))
	for i, h := range s.Hosts {
		unreachable[i] = engine.Connect(ctx, h)
	}
	seen := s.Observer.ReadCluster(ctx, converge.ReadOptions{Unreachable: unreachable, SkipDataSources: true})
	if drift := seen.Findings.With(diagnosis.SettingsDiffer, diagnosis.InstallationDiffers); len(drift) > 0 {
		l.t.Errorf("status reports drift after a successful run: %+v", drift)
	}
}

// mustApply applies and demands a verified cluster.
func (l *lab) mustApply() *provision.Report {
	l.t.Helper()
	report, err := l.apply()
	if err != nil {
		l.fatal(err)
	}
	if !report.Status.Healthy || len(report.Status.Members) != len(l.cluster.Hosts) {
		l.t.Fatalf("status after apply: %+v", report.Status)
	}
	return report
}

func (l *lab) fatal(err error) {
	l.t.Helper()
	if f, ok := err.(*provision.Failure); ok { //nolint:errorlint // the outermost one
		l.t.Fatalf("%v\n%s", err, f.Details())
	}
	l.t.Fatal(err)
}

// recorder keeps the events of a run.
type recorder struct {
	t      *testing.T
	mu     sync.Mutex
	events []engine.Event
}

func (r *recorder) Report(e engine.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, e)
	if testing.Verbose() {
		r.t.Logf("%s %-8s %-12s %-12s %s", e.Time.Format("05.000"), e.Kind, e.Step, e.Host, e.Text)
	}
}

func (r *recorder) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = nil
}

func (r *recorder) all() []engine.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.events)
}

// texts are the texts of one kind of event.
func (r *recorder) texts(kind engine.Kind) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []string
	for _, e := range r.events {
		if e.Kind == kind {
			out = append(out, e.Host+": "+e.Text)
		}
	}
	return out
}
