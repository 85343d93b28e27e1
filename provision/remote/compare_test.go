package remote

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	cryptorand "crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"muster/kvserver/test/support/randomtest"
	"muster/provision/test/support/testenv"
)

var (
	configurations = flag.Int("configurations", 15, "number of random SSH configurations that muster and ssh are compared on")
	compareSeed    = flag.Uint64("compare-seed", 0, "seed of the first configuration; 0 for a random one")
)

// TestSameAsSSH compares muster with ssh on random SSH configurations: both must be
// refused, or log in as the same user, with the same key, to the same port and on the
// same route. muster offers the keys in the same order, but not those without a
// private half.
func TestSameAsSSH(t *testing.T) {
	lab := newSSHLab(t)
	seed := *compareSeed
	if seed == 0 {
		seed = randomtest.Seed(t)
	}
	connected := 0
	for i := range uint64(*configurations) {
		t.Run(fmt.Sprint(seed+i), func(t *testing.T) {
			c := newRandomConfig(t, lab, rand.New(rand.NewPCG(seed+i, 1)))
			bySSH, said := c.ssh()
			byMuster, err := c.muster()
			if strings.Contains(said, "Too many authentication failures") {
				return // muster connects again with the remaining keys
			}
			if bySSH.login != "" {
				connected++
			}
			if bySSH.result != byMuster.result || !isPart(byMuster.offered, bySSH.offered) {
				t.Errorf("rerun with -configurations 1 -compare-seed %d\nssh:    %+v\nmuster: %+v\nssh said: %s\nmuster said: %v\n%s", seed+i, bySSH, byMuster, said, err, c.describe())
			}
		})
	}
	t.Logf("ssh connected with %d of %d configurations", connected, *configurations)
	if *configurations >= 50 && (connected < *configurations/10 || connected > *configurations*9/10) {
		t.Error("the configurations do not test both results")
	}
}

// outcome is what a login shows to the servers.
type outcome struct {
	result
	offered []string // keys, to both servers
}

type result struct {
	login    string // user, port and key of the session; empty if it was refused
	accepted string // keys, by both servers
	known    string // what was added to known_hosts
}

// isPart is true if all of part are in whole, in the same order.
func isPart(part, whole []string) bool {
	for _, w := range whole {
		if len(part) > 0 && part[0] == w {
			part = part[1:]
		}
	}
	return len(part) == 0
}

// sshLab has two sshd on loopback, the keys of a user and their authorities.
type sshLab struct {
	dir       string
	user      string
	host      *sshd
	gate      *sshd
	keys      []crypto.PrivateKey
	authority ssh.Signer
}

type sshd struct {
	port       int
	key        ssh.Signer
	log        string
	authorized string
}

func newSSHLab(t *testing.T, hostOptions ...string) *sshLab {
	t.Helper()
	testenv.Slow(t)
	program := "/usr/sbin/sshd" // not in the PATH of most users
	if _, err := os.Stat(program); err != nil {
		program = testenv.Need(t, "sshd")
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	if me.Uid == "0" { // sshd needs it, and only its service creates it
		if err := os.MkdirAll("/run/sshd", 0o755); err != nil {
			t.Fatal(err)
		}
	}
	lab := &sshLab{dir: t.TempDir(), user: me.Username}
	lab.authority, _ = ed25519Key(t)
	for range 3 {
		_, key := ed25519Key(t)
		lab.keys = append(lab.keys, key)
	}
	ec, err := ecdsa.GenerateKey(elliptic.P256(), cryptorand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	rsaKey, err := rsa.GenerateKey(cryptorand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	lab.keys = append(lab.keys, ec, rsaKey)
	lab.host, lab.gate = lab.start(t, program, "host", hostOptions...), lab.start(t, program, "gate")
	return lab
}

// start starts a server. With its SHLVL, bash reads no startup files, which may be slow.
func (l *sshLab) start(t *testing.T, program, name string, options ...string) *sshd {
	t.Helper()
	s := &sshd{port: testenv.LocalPort(t), log: filepath.Join(l.dir, name+".log"), authorized: filepath.Join(l.dir, name+".authorized")}
	var private crypto.PrivateKey
	s.key, private = ed25519Key(t)
	l.write(t, name+".key", privatePEM(t, private, ""))
	l.write(t, name+".ca", string(ssh.MarshalAuthorizedKey(l.authority.PublicKey())))
	config := l.write(t, name+".conf", fmt.Sprintf(`
ListenAddress 127.0.0.1:%d
HostKey %s/%s.key
AuthorizedKeysFile %s
TrustedUserCAKeys %s/%s.ca
PidFile none
StrictModes no
UsePAM no
PasswordAuthentication no
KbdInteractiveAuthentication no
PermitRootLogin yes
ExposeAuthInfo yes
SetEnv SHLVL=5
LogLevel VERBOSE
MaxAuthTries 20
MaxStartups 1000
`, s.port, l.dir, name, s.authorized, l.dir, name))
	args := append([]string{"-D", "-f", config, "-E", s.log}, options...)
	const newer = "PerSourcePenalties=no" // servers from 9.8 on refuse clients that fail often
	if exec.Command(program, "-t", "-f", config, "-o", newer).Run() == nil {
		args = append(args, "-o", newer)
	}
	cmd := exec.Command(program, args...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	deadline := time.Now().Add(30 * time.Second)
	for {
		conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", s.port))
		if err == nil {
			_ = conn.Close()
			return s
		}
		if time.Now().After(deadline) {
			text, _ := os.ReadFile(s.log)
			t.Fatalf("sshd does not start: %v\n%s", err, text)
		}
		<-time.After(20 * time.Millisecond)
	}
}

func (l *sshLab) write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(l.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func privatePEM(t *testing.T, key crypto.PrivateKey, passphrase string) string {
	t.Helper()
	block, err := ssh.MarshalPrivateKey(key, "test")
	if passphrase != "" {
		block, err = ssh.MarshalPrivateKeyWithPassphrase(key, "test", []byte(passphrase))
	}
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(block))
}

// randomConfig is one workstation with its SSH configuration.
type randomConfig struct {
	t      *testing.T
	lab    *sshLab
	r      *rand.Rand
	dir    string
	socket string
	alias  string
	target Target
	notes  []string
}

func newRandomConfig(t *testing.T, lab *sshLab, r *rand.Rand) *randomConfig {
	t.Helper()
	c := &randomConfig{t: t, lab: lab, r: r, dir: t.TempDir(), alias: pick(r, "node1", "127.0.0.1", "localhost", "node-a.example")}
	c.target = Target{Name: "controller-0", Address: c.alias}
	for _, s := range []*sshd{lab.host, lab.gate} {
		var authorized []byte
		for i, key := range lab.keys {
			if c.chance(75) {
				authorized = append(authorized, ssh.MarshalAuthorizedKey(signer(t, key).PublicKey())...)
				c.note("%s accepts key%d", filepath.Base(s.authorized), i)
			}
		}
		if err := os.WriteFile(s.authorized, authorized, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.startAgent()
	c.write("config", c.settings())
	return c
}

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func (c *randomConfig) chance(percent int) bool { return c.r.IntN(100) < percent }

func (c *randomConfig) note(format string, args ...any) {
	c.notes = append(c.notes, fmt.Sprintf(format, args...))
}

func (c *randomConfig) path(name string) string { return filepath.Join(c.dir, name) }

func (c *randomConfig) write(name, text string) {
	c.t.Helper()
	if err := os.WriteFile(c.path(name), []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// certificate is a user certificate, which may not be valid.
func (c *randomConfig) certificate(key ssh.PublicKey) *ssh.Certificate {
	c.t.Helper()
	cert := &ssh.Certificate{
		Key: key, CertType: ssh.UserCert, KeyId: "test", ValidPrincipals: []string{pick(c.r, c.lab.user, c.lab.user, "somebody")},
		ValidBefore: pick(c.r, uint64(ssh.CertTimeInfinity), ssh.CertTimeInfinity, 1_000_000_000),
	}
	if err := cert.SignCert(cryptorand.Reader, c.lab.authority); err != nil {
		c.t.Fatal(err)
	}
	return cert
}

func (c *randomConfig) startAgent() {
	c.t.Helper()
	ring := agent.NewKeyring()
	for _, i := range c.r.Perm(len(c.lab.keys)) {
		if !c.chance(30) {
			continue
		}
		key := agent.AddedKey{PrivateKey: c.lab.keys[i]}
		c.note("the agent has key%d", i)
		if err := ring.Add(key); err != nil {
			c.t.Fatal(err)
		}
		if c.chance(15) {
			key.Certificate = c.certificate(signer(c.t, c.lab.keys[i]).PublicKey())
			c.note("... and a certificate for %v until %d", key.Certificate.ValidPrincipals, key.Certificate.ValidBefore)
			if err := ring.Add(key); err != nil {
				c.t.Fatal(err)
			}
		}
	}
	c.serve(ring)
}

func (c *randomConfig) serve(ring agent.Agent) {
	c.t.Helper()
	c.socket = c.path("agent")
	listener, err := net.Listen("unix", c.socket)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				_ = agent.ServeAgent(ring, conn) // it ends with the connection
				_ = conn.Close()
			}()
		}
	}()
}

// identity writes an identity file of a random form, and returns its name in the
// configuration.
func (c *randomConfig) identity(i int) string {
	c.t.Helper()
	key := c.lab.keys[i]
	public := signer(c.t, key).PublicKey()
	name := fmt.Sprintf("key%d", i)
	form := pick(c.r, "private", "private", "private", "pkcs8", "encrypted", "missing", "empty", "garbage", "public", "putty")
	if form == "pkcs8" && i < 3 {
		form = "private" // OpenSSH reads no ed25519 key in this format
	}
	c.note("%s is %s", name, form)
	switch form {
	case "private":
		c.write(name, privatePEM(c.t, key, ""))
	case "pkcs8":
		der, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			c.t.Fatal(err)
		}
		c.write(name, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
	case "encrypted":
		c.write(name, privatePEM(c.t, key, "secret"))
	case "empty":
		c.write(name, "")
	case "garbage":
		c.write(name, "-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n-----END OPENSSH PRIVATE KEY-----\n")
	case "public":
		c.write(name, string(ssh.MarshalAuthorizedKey(public)))
	case "putty":
		c.write(name, "PuTTY-User-Key-File-3: ssh-ed25519\nEncryption: none\n")
	}
	if c.chance(50) {
		c.write(name+".pub", string(ssh.MarshalAuthorizedKey(public)))
		c.note("... with %s.pub", name)
	}
	if c.chance(25) {
		cert := c.certificate(public)
		c.write(name+"-cert.pub", string(ssh.MarshalAuthorizedKey(cert)))
		c.note("... with a certificate for %v until %d", cert.ValidPrincipals, cert.ValidBefore)
	}
	return pick(c.r, c.path(name), strconv.Quote(c.path(name)), c.dir+"/key"+pick(c.r, "%%", "")+strconv.Itoa(i), c.dir+"/%r/../"+name, "${MUSTER_TEST_DIR}/"+name)
}

// knownHosts writes a known_hosts file that has the keys of the servers, or not.
func (c *randomConfig) knownHosts(name string) {
	other, _ := ed25519Key(c.t)
	var b strings.Builder
	for _, s := range []*sshd{c.lab.gate, c.lab.host} {
		line := func(hosts string, key ssh.Signer) {
			fmt.Fprintf(&b, "%s %s", hosts, ssh.MarshalAuthorizedKey(key.PublicKey()))
		}
		if c.chance(15) {
			b.WriteString(pick(c.r, "half.example ssh-ed25519 AAAAC3NzaC1lZDI1\n", "old.example 1024 35 12345678901234567890\n", "\n# comment\n", "no key\n", "@unknown * ssh-ed25519 AAAA\n"))
		}
		names := []string{fmt.Sprintf("[127.0.0.1]:%d,[localhost]:%d", s.port, s.port)}
		switch c.r.IntN(22) {
		case 0: // unknown
		case 1:
			line(names[0], other) // changed
		case 2:
			line("@revoked *", s.key)
		case 3:
			salt := []byte("01234567890123456789")
			for _, host := range []string{"127.0.0.1", "localhost"} {
				line("|1|"+base64.StdEncoding.EncodeToString(salt)+"|"+hashedName(salt, knownName(host, s.port)), s.key)
			}
		case 4:
			line("*", s.key)
		case 5:
			line(fmt.Sprintf("*,![127.0.0.1]:%d", s.port), s.key)
		case 6:
			line("127.0.0.1,localhost", s.key) // without the port
		case 7:
			line("127.0.0.1,localhost", other)
		case 8:
			line("the-alias", s.key)
		case 9:
			line("@cert-authority *", c.lab.authority)
			line("[127.0.0.?]:*,[LOCALHOST]:*", s.key)
		case 10:
			line(names[0], ecdsaKey(c.t))
			line(names[0], s.key)
		case 11:
			line(names[0], ecdsaKey(c.t)) // another type
		default:
			line(names[0], s.key)
		}
	}
	c.write(name, b.String())
}

// settings returns an ssh_config. Each setting stands in a block that matches, and
// others stand in blocks that do not.
func (c *randomConfig) settings() string {
	c.knownHosts("known_hosts")
	c.knownHosts("known_hosts2")
	type setting struct{ keyword, value string }
	settings := []setting{
		{"HostName", pick(c.r, "127.0.0.1", "127.0.0.1", "localhost")},
		{"Port", fmt.Sprint(c.lab.host.port)},
		{"UserKnownHostsFile", pick(c.r, c.path("known_hosts"), c.path("known_hosts")+" "+c.path("known_hosts2"), strconv.Quote(c.dir+"/known_hosts"))},
		{"StrictHostKeyChecking", pick(c.r, "yes", "ask", "accept-new", "no", "off")},
	}
	if c.alias == "127.0.0.1" || c.alias == "localhost" {
		settings[0].value = pick(c.r, "%h", settings[0].value)
	}
	if c.chance(20) {
		settings = append(settings, setting{"User", pick(c.r, "nobody-of-that-name", c.lab.user)})
	}
	for range c.r.IntN(4) {
		settings = append(settings, setting{"IdentityFile", c.identity(c.r.IntN(len(c.lab.keys)))})
	}
	if c.chance(15) {
		cert := c.certificate(signer(c.t, c.lab.keys[0]).PublicKey())
		c.write("certificate", string(ssh.MarshalAuthorizedKey(cert)))
		c.note("certificate is of key0, for %v until %d", cert.ValidPrincipals, cert.ValidBefore)
		settings = append(settings, setting{"CertificateFile", c.path("certificate")})
	}
	if c.chance(30) {
		settings = append(settings, setting{"IdentitiesOnly", pick(c.r, "yes", "no")})
	}
	if c.chance(30) {
		settings = append(settings, setting{"IdentityAgent", pick(c.r, "none", "SSH_AUTH_SOCK", "$MUSTER_TEST_AGENT", c.socket, c.path("nothing"))})
	}
	if c.chance(15) {
		settings = append(settings, setting{"HostKeyAlias", "the-alias"})
	}
	if c.chance(10) {
		settings = append(settings, setting{"CheckHostIP", "yes"})
	}
	if c.chance(10) {
		settings = append(settings, setting{"NoHostAuthenticationForLocalhost", "yes"})
	}
	if c.chance(10) {
		settings = append(settings, setting{"KnownHostsCommand", fmt.Sprintf("/bin/cat %s", c.path("known_hosts2"))})
	}
	if c.chance(10) {
		settings = append(settings, setting{"HostKeyAlgorithms", pick(c.r, "ssh-ed25519", "ecdsa-sha2-nistp256", "+ssh-rsa", "^rsa-sha2-512")})
	}
	gate := fmt.Sprintf("127.0.0.1:%d", c.lab.gate.port)
	switch c.r.IntN(16) {
	case 0:
		settings = append(settings, setting{"ProxyJump", "gate"})
	case 1:
		if c.alias != "127.0.0.1" { // ssh would jump through itself without end
			settings = append(settings, setting{"ProxyJump", c.lab.user + "@" + gate})
		}
	case 2:
		settings = append(settings, setting{"ProxyCommand", fmt.Sprintf("ssh -F %s -o BatchMode=yes -W '[%%h]:%%p' gate", c.path("config"))})
	case 3:
		settings = append(settings, setting{"ProxyJump", "none"}, setting{"ProxyCommand", "false"})
	case 4:
		settings = append(settings, setting{"ProxyCommand", pick(c.r, "none", "exit 1", "echo this is no server")})
	}
	// The order of identity files matters; ssh uses the first value of the others.
	var b strings.Builder
	for i, s := range settings {
		if c.chance(30) {
			fmt.Fprintf(&b, "%s\n  %s\n", c.otherBlock(), pick(c.r, "User wrong", "Port 1", "HostName wrong.invalid", "ProxyCommand false", "IdentitiesOnly yes", "StrictHostKeyChecking no"))
		}
		line := fmt.Sprintf("  %s%s%s\n", pick(c.r, s.keyword, strings.ToLower(s.keyword)), pick(c.r, " ", " ", "="), s.value)
		if c.chance(20) {
			included := fmt.Sprintf("included%d", i)
			c.write(included, line)
			line = fmt.Sprintf("  Include %s*\n", c.path(included))
		}
		b.WriteString(c.block() + "\n" + line)
	}
	fmt.Fprintf(&b, "Host gate\n  HostName 127.0.0.1\n  Port %d\n  StrictHostKeyChecking %s\n", c.lab.gate.port, pick(c.r, "yes", "no"))
	// No setting of the account that runs the test may be used.
	fmt.Fprintf(&b, "Host *\n  User %s\n  UserKnownHostsFile %s\n  GlobalKnownHostsFile %s\n  IdentityFile %s\n  HashKnownHosts no\n",
		c.lab.user, c.path("known_hosts"), pick(c.r, "/dev/null", c.path("known_hosts2")), pick(c.r, "none", c.path("nothing"), c.identity(c.r.IntN(len(c.lab.keys)))))
	return b.String()
}

// block begins a block that matches the host.
func (c *randomConfig) block() string {
	return pick(c.r, "Host "+c.alias, "Host "+c.alias[:3]+"*", "Host *.invalid "+c.alias, "Host *"+c.alias[3:]+" !gate",
		"Match originalhost "+c.alias, "Match originalhost "+c.alias+" exec \"true\"", "Match originalhost "+c.alias+" localuser "+c.lab.user,
		"Match originalhost "+c.alias+" exec \"test %n = "+c.alias+"\"")
}

// otherBlock begins a block that does not match any host.
func (c *randomConfig) otherBlock() string {
	return pick(c.r, "Host other", "Host * !*", "Match exec \"false\"", "Match host "+c.alias+" exec \"exit 3\"", "Match originalhost other", "Match user nobody-else", "Match !all")
}

func (c *randomConfig) describe() string {
	text, _ := os.ReadFile(c.path("config"))
	known, _ := os.ReadFile(c.path("known_hosts"))
	known2, _ := os.ReadFile(c.path("known_hosts2"))
	return fmt.Sprintf("ssh %s\n%s\n%s\nknown_hosts:\n%s\nknown_hosts2:\n%s\nhost key: %s", c.alias, strings.Join(c.notes, "\n"), text, known, known2,
		ssh.MarshalAuthorizedKey(c.lab.host.key.PublicKey()))
}

const whoami = `cat "$SSH_USER_AUTH"; id -un; echo "$SSH_CONNECTION" | cut -d" " -f4`

func (c *randomConfig) environment() []string {
	return []string{"SSH_AUTH_SOCK=" + c.socket, "MUSTER_TEST_AGENT=" + c.socket, "MUSTER_TEST_DIR=" + c.dir, "SHELL=/bin/sh"}
}

func (c *randomConfig) ssh() (outcome, string) {
	return c.observe(func(ctx context.Context) (string, string) {
		cmd := exec.CommandContext(ctx, "ssh", "-F", c.path("config"), "-o", "BatchMode=yes", "-v", c.alias, whoami)
		cmd.Env = append(os.Environ(), c.environment()...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // with the ssh of each jump
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			return "", fmt.Sprintf("%v %s", err, stderr.String())
		}
		return string(out), stderr.String()
	})
}

func (c *randomConfig) muster() (outcome, string) {
	for _, variable := range c.environment() {
		name, value, _ := strings.Cut(variable, "=")
		c.t.Setenv(name, value)
	}
	return c.observe(func(ctx context.Context) (string, string) {
		d, err := NewDialer(Options{SSHDir: c.dir, ConfigFiles: []string{c.path("config")}, RetryFor: time.Nanosecond, ConnectTimeout: 30 * time.Second})
		if err != nil {
			c.t.Fatal(err)
		}
		defer d.Close() //nolint:errcheck // the bastion may have closed it
		h, err := d.Dial(ctx, c.target)
		if err != nil {
			return "", err.Error()
		}
		defer h.Close() //nolint:errcheck // as above
		result, err := h.Run(ctx, Command{Label: "test", Script: whoami, AsLogin: true})
		if err != nil {
			c.t.Error(err)
		}
		return result.Stdout, ""
	})
}

var (
	authentication = regexp.MustCompile(`(?:Accepted|Failed) publickey for .* from .*? port \d+ ssh2: .*`)
	connection     = regexp.MustCompile(` from .*? port \d+ ssh2`)
)

// observe logs in and reads what the servers saw. It leaves known_hosts as it was.
func (c *randomConfig) observe(login func(context.Context) (string, string)) (outcome, string) {
	c.t.Helper()
	servers := []*sshd{c.lab.host, c.lab.gate}
	for _, s := range servers {
		if err := os.Truncate(s.log, 0); err != nil {
			c.t.Fatal(err)
		}
	}
	before, err := os.ReadFile(c.path("known_hosts"))
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var o outcome
	var said string
	o.login, said = login(ctx)
	for _, s := range servers {
		text, err := os.ReadFile(s.log)
		if err != nil {
			c.t.Fatal(err)
		}
		for _, line := range authentication.FindAllString(string(text), -1) {
			line = filepath.Base(s.log) + ": " + connection.ReplaceAllString(line, "")
			if strings.Contains(line, "Accepted") {
				o.accepted += line + "\n"
			}
			o.offered = append(o.offered, strings.TrimPrefix(strings.Replace(line, "Accepted", "", 1), "Failed"))
		}
	}
	after, err := os.ReadFile(c.path("known_hosts"))
	if err != nil {
		c.t.Fatal(err)
	}
	lines := strings.Split(strings.TrimPrefix(string(after), string(before)), "\n")
	slices.Sort(lines)
	o.known = strings.Join(lines, "\n")
	c.write("known_hosts", string(before))
	return o, said
}
