package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
	"golang.org/x/crypto/ssh/knownhosts"

	"muster/provision/test/support/testenv"
)

func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func dialed(t *testing.T, w *workstation, target Target) *Host {
	t.Helper()
	h, err := w.dialer().Dial(testContext(t), target)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = h.Close() })
	return h
}

func hintOf(err error) string {
	var known interface{ Hint() string }
	if errors.As(err, &known) {
		return known.Hint()
	}
	return ""
}

func TestHostKeys(t *testing.T) {
	ed, _ := ed25519Key(t)
	other, _ := ed25519Key(t)
	ec := ecdsaKey(t)
	both := []ssh.Signer{ed, ec}
	line := func(s *server, key ssh.Signer) string {
		return knownhosts.Line([]string{s.listener.Addr().String()}, key.PublicKey()) + "\n"
	}
	for _, test := range []struct {
		name    string
		keys    []ssh.Signer
		known   func(*server) string
		pin     ssh.Signer
		wantErr string
	}{
		{name: "stored", keys: both, known: func(s *server) string { return line(s, ed) }},
		{name: "stored type is not the preferred one", keys: both, known: func(s *server) string { return line(s, ec) }},
		{name: "stored hashed", keys: both, known: func(s *server) string {
			return knownhosts.HashHostname(knownhosts.Normalize(s.listener.Addr().String())) + " " + string(ssh.MarshalAuthorizedKey(ec.PublicKey()))
		}},
		{name: "unknown", keys: both, wantErr: "host key is not known"},
		{name: "changed", keys: both, known: func(s *server) string { return line(s, other) }, wantErr: "host key has changed"},
		{name: "type gone", keys: []ssh.Signer{ec}, known: func(s *server) string { return line(s, ed) }, wantErr: "host key has changed"},
		{name: "revoked", keys: []ssh.Signer{ed}, known: func(s *server) string { return "@revoked * " + string(ssh.MarshalAuthorizedKey(ed.PublicKey())) }, wantErr: "revoked"},
		{name: "pinned", keys: both, pin: ed},
		{name: "pinned type is not the preferred one", keys: both, pin: ec},
		{name: "pinned wins over known_hosts", keys: both, known: func(s *server) string { return line(s, other) }, pin: ed},
		{name: "pinned mismatch", keys: both, pin: other, known: func(s *server) string { return line(s, ed) }, wantErr: "does not match the fingerprint pinned"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorkstation(t)
			s := newServer(t, w.key.PublicKey(), test.keys...)
			if test.known != nil {
				w.write("known_hosts", test.known(s))
			}
			w.write("config", "UserKnownHostsFile ~/.ssh/known_hosts\nGlobalKnownHostsFile /nonexistent\n")
			target := s.target("controller-0")
			if test.pin != nil {
				target.HostKey = ssh.FingerprintSHA256(test.pin.PublicKey())
			}
			h, err := w.dialer().Dial(testContext(t), target)
			if test.wantErr == "" {
				if err != nil {
					t.Fatal(err)
				}
				_ = h.Close()
				return
			}
			if err == nil {
				_ = h.Close()
				t.Fatal("the connection was accepted")
			}
			var refused *HostKeyError
			if !errors.As(err, &refused) || !errors.Is(err, ErrHostKey) {
				t.Fatalf("%T %v, want a *HostKeyError", err, err)
			}
			if !strings.Contains(err.Error(), test.wantErr) || !strings.Contains(err.Error(), "controller-0 (127.0.0.1:") {
				t.Errorf("error %q, want the host and %q", err, test.wantErr)
			}
			if refused.Hint() == "" {
				t.Error("no hint")
			}
			if n := s.logins.Load(); n != 0 {
				t.Errorf("%d logins were tried at a host that is not trusted", n)
			}
		})
	}
}

// RevokedHostKeys is a list of public keys, or a binary list.
func TestRevokedHostKeys(t *testing.T) {
	for _, binary := range []bool{false, true} {
		w := newWorkstation(t)
		key, _ := ed25519Key(t)
		other, _ := ed25519Key(t)
		for revoked, want := range map[ssh.Signer]string{key: "host key is revoked by", other: ""} {
			w.write("revoked", string(ssh.MarshalAuthorizedKey(revoked.PublicKey())))
			if binary {
				list := filepath.Join(w.sshDir, "revoked")
				if out, err := exec.Command(testenv.Need(t, "ssh-keygen"), "-k", "-f", list+".krl", list).CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
				if err := os.Rename(list+".krl", list); err != nil {
					t.Fatal(err)
				}
			}
			w.write("config", "StrictHostKeyChecking no\nRevokedHostKeys ~/.ssh/revoked\n")
			s := newServer(t, w.key.PublicKey(), key)
			h, err := w.dialer().Dial(testContext(t), s.target("controller-0"))
			if err == nil {
				_ = h.Close()
			}
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("binary %v: error %v, want %q", binary, err, want)
			}
		}
	}
}

func TestUnknownHostKeySaysWhatToWrite(t *testing.T) {
	w := newWorkstation(t)
	key, _ := ed25519Key(t)
	s := newServer(t, w.key.PublicKey(), key)
	target := s.target("controller-0")
	_, err := w.dialer().Dial(testContext(t), target)
	var refused *HostKeyError
	if !errors.As(err, &refused) {
		t.Fatalf("%T %v", err, err)
	}
	for _, want := range []string{
		"hostKey: " + ssh.FingerprintSHA256(key.PublicKey()),
		"run muster trust",
		"ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub",
	} {
		if !strings.Contains(refused.Hint(), want) {
			t.Errorf("hint %q lacks %q", refused.Hint(), want)
		}
	}
}

// One call finds all hosts without a known key, also bastions.
func TestUnknownHostKeys(t *testing.T) {
	w := newWorkstation(t)
	w.write("config", "StrictHostKeyChecking yes\n")
	var targets []Target
	for i := range 5 {
		_, target := pinned(t, w)
		target.Name = fmt.Sprintf("controller-%d", i)
		targets = append(targets, target)
	}
	want := map[string]string{"controller-1": targets[1].HostKey, "controller-2": targets[2].HostKey}
	targets[1].HostKey, targets[2].HostKey = "", ""
	targets[3].HostKey = "SHA256:another"
	_, gate := pinned(t, w)
	gate.Name, want["gate"] = "gate", gate.HostKey
	gate.HostKey = ""
	targets[4].Bastion = &gate
	d := w.dialer()
	unknown, err := d.UnknownHostKeys(testContext(t), targets)
	got := map[string]string{}
	for _, e := range unknown {
		got[e.Name] = e.Fingerprint
	}
	if !maps.Equal(got, want) {
		t.Errorf("unknown keys %v, want %v", got, want)
	}
	if err == nil || strings.Count(err.Error(), "controller-") != 1 || !strings.Contains(err.Error(), "controller-3") {
		t.Errorf("error %v, want that of controller-3", err)
	}
	for i, t := range targets[:3] {
		targets[i].HostKey = cmp.Or(t.HostKey, got[t.Name])
	}
	gate.HostKey = got["gate"]
	if unknown, err := d.UnknownHostKeys(testContext(t), append(targets[:3:3], targets[4])); err != nil || len(unknown) != 0 {
		t.Errorf("pinned: %v, %v", unknown, err)
	}
}

func TestHostCertificate(t *testing.T) {
	// x/crypto refuses a certificate without names from 0.59 on.
	for name, principals := range map[string][]string{"address": {"127.0.0.1"}, "pattern": {"127.*"}, "no names": nil} {
		t.Run(name, func(t *testing.T) { dialCertifiedHost(t, principals) })
	}
}

func dialCertifiedHost(t *testing.T, principals []string) {
	w := newWorkstation(t)
	key, _ := ed25519Key(t)
	var options []string
	if len(principals) > 0 {
		options = []string{"-n", strings.Join(principals, ",")}
	}
	cert := hostCertificate(t, key.PublicKey(), options...)
	certified, err := ssh.NewCertSigner(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	s := newServer(t, w.key.PublicKey(), key, certified)
	host := knownhosts.Normalize(s.listener.Addr().String())
	w.write("known_hosts", "@cert-authority "+host+" "+string(ssh.MarshalAuthorizedKey(cert.SignatureKey)))
	w.write("config", "UserKnownHostsFile ~/.ssh/known_hosts\n")
	dialed(t, w, s.target("controller-0"))
}

// pinned returns a server and a target that trusts it.
func pinned(t *testing.T, w *workstation) (*server, Target) {
	t.Helper()
	key, _ := ed25519Key(t)
	s := newServer(t, w.key.PublicKey(), key)
	target := s.target("controller-0")
	target.HostKey = ssh.FingerprintSHA256(key.PublicKey())
	return s, target
}

func TestPassphraseIsAskedOnce(t *testing.T) {
	w := newWorkstation(t)
	w.identity("id_ed25519", "secret")
	var asked atomic.Int32
	w.prompt = func(question string) ([]byte, error) {
		asked.Add(1)
		if !strings.Contains(question, "id_ed25519") {
			t.Errorf("question %q does not name the key", question)
		}
		return []byte("secret"), nil
	}
	d := w.dialer()
	var wg sync.WaitGroup
	for range 3 {
		_, target := pinned(t, w)
		wg.Go(func() {
			h, err := d.Dial(testContext(t), target)
			if err != nil {
				t.Error(err)
				return
			}
			_ = h.Close()
		})
	}
	wg.Wait()
	if n := asked.Load(); n != 1 {
		t.Errorf("the passphrase was asked for %d times, want 1", n)
	}
}

func TestPassphraseWithoutTerminal(t *testing.T) {
	w := newWorkstation(t)
	w.identity("id_ed25519", "secret")
	_, target := pinned(t, w)
	_, err := w.dialer().Dial(testContext(t), target)
	if err == nil || !strings.Contains(hintOf(err), "ssh-add") {
		t.Fatalf("error %v, want one that says to run ssh-add", err)
	}
}

func TestAgent(t *testing.T) {
	w := newWorkstation(t)
	if err := os.Remove(filepath.Join(w.sshDir, "id_ed25519")); err != nil {
		t.Fatal(err)
	}
	ring := agent.NewKeyring()
	if err := ring.Add(agent.AddedKey{PrivateKey: w.private}); err != nil {
		t.Fatal(err)
	}
	socket := filepath.Join(t.TempDir(), "agent")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() //nolint:errcheck // the test is over
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() { _ = agent.ServeAgent(ring, conn) }()
		}
	}()
	_, target := pinned(t, w)
	d, err := NewDialer(Options{SSHDir: w.sshDir, ConfigFiles: []string{}, AgentSocket: socket})
	if err != nil {
		t.Fatal(err)
	}
	h, err := d.Dial(testContext(t), target)
	if err != nil {
		t.Fatal(err)
	}
	_ = h.Close()
}

func TestBastionIsShared(t *testing.T) {
	w := newWorkstation(t)
	jump, jumpTarget := pinned(t, w)
	jumpTarget.Name = "bastion"
	d := w.dialer()
	for i := range 3 {
		_, target := pinned(t, w)
		target.Name = fmt.Sprintf("controller-%d", i)
		target.Bastion = &jumpTarget
		h, err := d.Dial(testContext(t), target)
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close() //nolint:errcheck // the test is over
		if _, err := h.Run(testContext(t), Command{Label: "test", Script: "true"}); err != nil {
			t.Fatal(err)
		}
	}
	// One login: the key is offered once and then used once.
	if n := jump.logins.Load(); n != 1 {
		t.Errorf("%d logins at the bastion, want 1", n)
	}
}

// With StrictHostKeyChecking off, ssh connects to a host whose key has changed, but to
// nothing behind it.
func TestBastionWithChangedKey(t *testing.T) {
	w := newWorkstation(t)
	jump, _ := pinned(t, w)
	_, target := pinned(t, w)
	other, _ := ed25519Key(t)
	w.write("known_hosts", knownhosts.Line([]string{jump.listener.Addr().String()}, other.PublicKey())+"\n")
	w.write("config", "StrictHostKeyChecking no\n")
	gate := jump.target("gate")
	dialed(t, w, gate)
	target.Bastion = &gate
	if _, err := w.dialer().Dial(testContext(t), target); !errors.Is(err, ErrHostKey) {
		t.Errorf("error %v, want %v", err, ErrHostKey)
	}
}

func TestProxyJump(t *testing.T) {
	w := newWorkstation(t)
	jump, _ := pinned(t, w)
	s, _ := pinned(t, w)
	jt, st := jump.target(""), s.target("")
	w.write("known_hosts", fmt.Sprintf("%s%s",
		knownhosts.Line([]string{jump.listener.Addr().String()}, jump.keys[ssh.KeyAlgoED25519].PublicKey())+"\n",
		knownhosts.Line([]string{s.listener.Addr().String()}, s.keys[ssh.KeyAlgoED25519].PublicKey())+"\n"))
	w.write("config", fmt.Sprintf("UserKnownHostsFile ~/.ssh/known_hosts\nHost inner\n HostName 127.0.0.1\n Port %d\n User admin\n ProxyJump gate\nHost gate\n HostName 127.0.0.1\n Port %d\n", st.Port, jt.Port))
	if h := dialed(t, w, Target{Name: "controller-0", Address: "inner"}); h.Address() != "127.0.0.1" {
		t.Errorf("address %s", h.Address())
	}
	if jump.logins.Load() == 0 {
		t.Error("the connection did not go through the jump host")
	}
}

func TestRoute(t *testing.T) {
	w := newWorkstation(t)
	w.write("config", `
Host loop
  ProxyJump back
Host back
  ProxyJump loop
Host chain
  ProxyJump a@one:2201,two
Host command
  ProxyCommand nc %h %p
Host direct
  HostName %h.example.com
  User bob
  IdentityFile ~/.ssh/id_direct
`)
	d := w.dialer()
	for _, test := range []struct{ address, want, wantErr string }{
		{address: "plain", want: "root@plain:22"},
		{address: "direct", want: "bob@direct.example.com:22"},
		{address: "chain", want: "a@one:2201 " + d.config.localUser + "@two:22 root@chain:22"},
		{address: "loop", wantErr: "more than 8 bastions"},
		{address: "command", want: "root@command:22 by nc command 22"},
		{address: "::1", want: "root@[::1]:22"},
	} {
		route, err := d.route(testContext(t), Target{Name: "controller-0", Address: test.address})
		if test.wantErr != "" {
			if err == nil || !strings.Contains(err.Error(), test.wantErr) {
				t.Errorf("%s: error %v, want %q", test.address, err, test.wantErr)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", test.address, err)
		}
		var got []string
		for _, h := range route {
			got = append(got, h.user+"@"+h.address())
			if h.proxyCommand != "" {
				got = append(got, "by "+h.proxyCommand)
			}
		}
		if text := strings.Join(got, " "); text != test.want {
			t.Errorf("%s: route %q, want %q", test.address, text, test.want)
		}
	}
}

func TestWrongIdentity(t *testing.T) {
	w := newWorkstation(t)
	_, target := pinned(t, newWorkstation(t)) // wants somebody else's key
	_, err := w.dialer().Dial(testContext(t), target)
	if err == nil || !strings.Contains(hintOf(err), "authorized_keys") || !strings.Contains(err.Error(), "log in as root") {
		t.Fatalf("error %v", err)
	}
}

func TestSilentServer(t *testing.T) {
	w := newWorkstation(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() //nolint:errcheck // the test is over
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(io.Discard, conn) }()
		}
	}()
	s := &server{t: t, listener: listener}
	d := w.dialer()
	d.opts.HandshakeTimeout = 100 * time.Millisecond
	if _, err := d.Dial(testContext(t), s.target("controller-0")); !errors.Is(err, errHandshakeTimeout) {
		t.Fatalf("error %v, want %v", err, errHandshakeTimeout)
	}
}

// How long a host may take to answer is a setting, which the error names.
func TestConnectTimeout(t *testing.T) {
	w := newWorkstation(t)
	_, target := pinned(t, w)
	d := w.dialer()
	d.opts.ConnectTimeout = time.Nanosecond
	_, err := d.Dial(testContext(t), target)
	if err == nil || !strings.Contains(err.Error(), "no answer within 1ns") || !strings.Contains(hintOf(err), "--connect-timeout") {
		t.Fatalf("error %v", err)
	}
	d.opts.ConnectTimeout = 20 * time.Second
	h, err := d.Dial(testContext(t), target)
	if err != nil {
		t.Fatal(err)
	}
	_ = h.Close()
}

// An agent that takes connections and never answers is done without.
func TestStuckAgent(t *testing.T) {
	w := newWorkstation(t)
	_, target := pinned(t, w)
	socket := filepath.Join(t.TempDir(), "agent")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() //nolint:errcheck // the test is over
	d := w.dialer()
	d.opts.AgentSocket, d.keys.agents.timeout = socket, 100*time.Millisecond
	for range 2 {
		h, err := d.Dial(testContext(t), target)
		if err != nil {
			t.Fatal(err)
		}
		_ = h.Close()
	}
	if !d.keys.agents.stuck[socket] {
		t.Error("the agent was not asked")
	}
}

// An agent that lists its keys and never signs ends with the attempt.
func TestAgentThatNeverSigns(t *testing.T) {
	w := newWorkstation(t)
	_, target := pinned(t, w)
	socket := filepath.Join(t.TempDir(), "agent")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() //nolint:errcheck // the test is over
	held := agent.NewKeyring()
	if err := held.Add(agent.AddedKey{PrivateKey: w.private}); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	t.Cleanup(func() { close(ended) })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() { _ = agent.ServeAgent(undecided{held, ended}, conn) }()
		}
	}()
	d := w.dialer()
	d.opts.AgentSocket, d.opts.HandshakeTimeout = socket, 300*time.Millisecond
	if _, err := d.Dial(testContext(t), target); !errors.Is(err, errHandshakeTimeout) {
		t.Fatalf("error %v, want %v", err, errHandshakeTimeout)
	}
}

// undecided is an agent whose user does not answer.
type undecided struct {
	agent.Agent
	ended chan struct{}
}

func (u undecided) Sign(ssh.PublicKey, []byte) (*ssh.Signature, error) {
	<-u.ended
	return nil, errors.New("the test is over")
}

func TestRefusedConnectionIsRetried(t *testing.T) {
	w := newWorkstation(t)
	s, target := pinned(t, w)
	address := s.listener.Addr().String()
	_ = s.listener.Close()
	d := w.dialer()
	if _, err := d.Dial(testContext(t), target); err == nil || !strings.Contains(hintOf(err), "check the address, the port and that sshd is running") {
		t.Fatalf("error %v", err)
	}
	d.opts.RetryFor = 20 * time.Second
	done := make(chan error, 1)
	go func() {
		h, err := d.Dial(testContext(t), target)
		if err == nil {
			err = h.Close()
		}
		done <- err
	}()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go s.serve(listener)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// Without an ssh_config, known_hosts is where ssh has it.
func TestKnownHostsWithoutConfiguration(t *testing.T) {
	w := newWorkstation(t)
	key, _ := ed25519Key(t)
	s := newServer(t, w.key.PublicKey(), key)
	w.write("known_hosts", knownhosts.Line([]string{s.listener.Addr().String()}, key.PublicKey())+"\n")
	dialed(t, w, s.target("controller-0"))
}

func TestDroppedConnectionIsNotRepeated(t *testing.T) {
	w := newWorkstation(t)
	_, target := pinned(t, w)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() //nolint:errcheck // the test is over
	var connections atomic.Int32
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			connections.Add(1)
			_ = conn.Close()
		}
	}()
	d := w.dialer()
	d.opts.RetryFor, target.Port = 5*time.Second, listener.Addr().(*net.TCPAddr).Port
	if _, err := d.Dial(testContext(t), target); err == nil || connections.Load() != 1 {
		t.Errorf("%d connections: %v", connections.Load(), err)
	}
}

func TestLoginsInAdvanceAreNotRepeated(t *testing.T) {
	w := newWorkstation(t)
	jump, bastion := pinned(t, w)
	works, target := pinned(t, w)
	refuses, foreign := pinned(t, newWorkstation(t))
	target.Bastion = &bastion
	var masters Masters
	defer masters.Close()
	for _, name := range []string{"guessed", "recorded"} {
		opts := w.dialer().opts
		opts.Masters, opts.Advance, target.Name = &masters, name == "guessed", name
		d, err := NewDialer(opts)
		if err != nil {
			t.Fatal(err)
		}
		if !opts.Advance { // however slow this machine is
			later := time.Now().Add(time.Hour)
			masters.advanceEnded.Store(&later)
		}
		if _, err := d.Dial(testContext(t), foreign); !errors.As(err, new(*UnreachableError)) {
			t.Errorf("a refused login gives %v", err)
		}
		h, err := d.Dial(testContext(t), target)
		if err != nil {
			t.Fatal(err)
		}
		_, err = h.Run(testContext(t), Command{Label: "test", Script: "true"})
		if err = errors.Join(err, h.Close(), d.Close()); err != nil || h.Name() != name {
			t.Errorf("%s is called %s: %v", name, h.Name(), err)
		}
	}
	if got := fmt.Sprint(jump.accepted.Load(), works.accepted.Load(), refuses.accepted.Load()); got != "1 1 1" {
		t.Errorf("connections to the bastion, the host behind it and the one that refuses: %s", got)
	}
}
