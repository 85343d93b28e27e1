package remote

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"muster/provision/hint"
	"muster/provision/test/support/testenv"
)

// hostKind is a host of TestCarriers. With sshd it is OpenSSH with these options, and otherwise the server of the tests.
type hostKind struct {
	name, carrier string
	sshd          []string
	equip         []func(*server)
	bastion       bool
	way           string
}

// TestCarriers sends a binary and a snapshot to each kind of host, plain and compressed. Then it cuts the connection half-way.
func TestCarriers(t *testing.T) {
	testenv.Slow(t)
	const internal, onlyForSSH = "Subsystem=sftp internal-sftp", "MACs=umac-128@openssh.com"
	program := []func(*server){withProgram}
	for _, kind := range []hostKind{
		{name: "OpenSSH", carrier: "sftp", sshd: []string{}, equip: program},
		{name: "only internal-sftp", carrier: "sftp", sshd: []string{internal}},
		{name: "startup files that print", carrier: "sftp", equip: append(program, withShell("bash"))},
		{name: "csh", carrier: "sftp", equip: append(program, withShell("bsd-csh"))},
		{name: "fish", carrier: "sftp", equip: append(program, withShell("fish"))},
		{name: "sudo", carrier: "sftp", equip: append(program, withSudo(passwordless))},
		{name: "sudo with a password", carrier: "sftp", equip: append(program, withSudo(sudoWithPassword))},
		{name: "sudo and only a subsystem", carrier: "sftp", equip: []func(*server){withSubsystem, withSudo(passwordless)}},
		{name: "MaxSessions 1", carrier: "sftp", sshd: []string{"MaxSessions=1"}, equip: program},
		{name: "bastion", carrier: "sftp", equip: program, bastion: true},
		{name: "login through ssh", carrier: "sftp", sshd: []string{"Ciphers=aes128-ctr", onlyForSSH}, equip: program, way: "OpenSSH"},
		{name: "ssh and only internal-sftp", carrier: "sftp", sshd: []string{"Ciphers=aes128-ctr", onlyForSSH, internal}, way: "OpenSSH"},

		{name: "no SFTP", carrier: "command"},
		{name: "MaxSessions 1 and only internal-sftp", carrier: "command", sshd: []string{"MaxSessions=1", internal}},
		{name: "read-only internal-sftp", carrier: "command", sshd: []string{internal + " -R"}},
		{name: "read-only sftp-server", carrier: "command", equip: []func(*server){func(s *server) {
			s.program("sftp-server", "#!/bin/sh\nexec "+sftpServer(s.t)+" -R\n")
		}}},
		{name: "chrooted subsystem", carrier: "command", equip: []func(*server){func(s *server) {
			s.sftp = func(c ssh.Channel) { _ = sftp.NewRequestServer(c, sftp.InMemHandler()).Serve() }
		}}},
		{name: "subsystem that cannot write to a pipe", carrier: "command", equip: []func(*server){func(s *server) {
			s.sftp = func(c ssh.Channel) {
				if server, err := sftp.NewServer(c); err == nil {
					_ = server.Serve()
				}
			}
		}}},
		{name: "subsystem behind startup files that print", carrier: "command", equip: []func(*server){withSubsystem, withShell("sh")}},
	} {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			dial, wire, log := kind.start(t)
			for _, slow := range []bool{false, true} {
				for what, send := range senders {
					h, f, p := dial(), oldFile(t), NewPayload(noise(3<<20))
					setSlow(h, slow)
					if err := send(t, h, f, p); err != nil {
						t.Fatalf("%s, slow %v: %v", what, slow, err)
					}
					checkFile(t, f.Path, p.Content(), 0o755)
					if got := log.take(); got != kind.carrier {
						t.Errorf("%s, slow %v: the carrier is %q, want %q", what, slow, got, kind.carrier)
					}
					f = oldFile(t)
					wire.cutAfter(p.Size() / 2)
					if err := send(t, h, f, p); !errors.Is(err, ErrConnectionLost) {
						t.Fatalf("%s, slow %v, cut: %v", what, slow, err)
					}
					checkOldFile(t, f)
				}
			}
			t.Log("carrier:", kind.carrier)
		})
	}
}

var senders = map[string]func(*testing.T, *Host, File, *Payload) error{
	"binary": func(t *testing.T, h *Host, f File, p *Payload) error { return h.Upload(testContext(t), f, p, nil) },
	"snapshot": func(t *testing.T, h *Host, f File, p *Payload) error {
		return h.WriteFrom(testContext(t), f, p.SHA256(), bytes.NewReader(p.Content()))
	},
}

func (k hostKind) start(t *testing.T) (dial func() *Host, _ *wire, _ *carrierLog) {
	w := newWorkstation(t)
	s, target := pinned(t, w)
	for _, equip := range k.equip {
		equip(s)
	}
	if k.sshd != nil {
		w.write("authorized", string(ssh.MarshalAuthorizedKey(w.key.PublicKey())))
		options := []string{"-o", "AuthorizedKeysFile=" + filepath.Join(w.sshDir, "authorized")}
		for _, option := range k.sshd {
			options = append(options, "-o", option)
		}
		lab := newSSHLab(t, options...)
		target.Port, target.User, target.HostKey = lab.host.port, lab.user, ssh.FingerprintSHA256(lab.host.key.PublicKey())
		w.write("config", "IdentityFile "+filepath.Join(w.sshDir, "id_ed25519")+"\nMACs umac-128@openssh.com,hmac-sha2-256\n")
	}
	link, log := newWire(t, &target), &carrierLog{}
	if k.bastion {
		_, bastion := pinned(t, w)
		target.Bastion = &bastion
	}
	return func() *Host {
		link.cutAfter(1 << 40)
		d := w.dialer()
		d.opts.Log = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		d.opts.Sudo = &Sudo{Ask: func(string) ([]byte, error) { return []byte("top secret"), nil }}
		h, err := d.Dial(testContext(t), target)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = h.Close() })
		if want := cmp.Or(k.way, "built-in client"); !strings.HasPrefix(h.Way(), want) {
			t.Fatalf("the login is by %s, want %s", h.Way(), want)
		}
		h.sftpDirs = s.path // not the program of this machine
		return h
	}, link, log
}

// A failure of the host or of the source is named in one line, whatever the carrier is.
func TestFailuresOfSFTP(t *testing.T) {
	const full = "#!/bin/sh\necho 'gzip: stdout: No space left on device' >&2\nexit 1\n"
	fullForGzip := func(s *server) { s.program("gzip", full) }
	for _, test := range []struct {
		name       string
		equip      []func(*server)
		slow       bool
		breaks     bool // the source
		text, hint string
	}{
		{name: "full disk", text: "cannot write the file: process_write", hint: "free", equip: []func(*server){func(s *server) {
			s.program("sftp-server", "#!/bin/sh\ntrap '' XFSZ\nulimit -f 1000\nexec "+sftpServer(s.t)+" \"$@\"\n")
		}}},
		{name: "full disk behind a pipe", slow: true, equip: []func(*server){withProgram, fullForGzip}, text: diskFull, hint: "free disk space"},
		{name: "full disk behind the subsystem", slow: true, equip: []func(*server){withSubsystem, fullForGzip}, text: diskFull, hint: "free"},
		{name: "source", breaks: true, equip: []func(*server){withProgram}, text: "bad sector"},
	} {
		t.Run(test.name, func(t *testing.T) {
			h, s := testHost(t)
			for _, equip := range test.equip {
				equip(s)
			}
			h.sftpDirs = s.path
			setSlow(h, test.slow)
			f, content := oldFile(t), io.Reader(bytes.NewReader(noise(3<<20)))
			if test.breaks {
				content = io.MultiReader(content, iotest.ErrReader(errors.New("bad sector")))
			}
			f.Check = "true" // like a check of the end, it does not notice a gap
			err := h.WriteFrom(testContext(t), f, "", content)
			text := fmt.Sprint(err)
			if !strings.Contains(text, test.text) || strings.ContainsAny(text, "\x00\r\n") || !strings.Contains(hint.Of(err), test.hint) {
				t.Errorf("error %q, hint %q", text, hint.Of(err))
			}
			checkOldFile(t, f)
		})
	}
}

func TestSilentSubsystemIsGivenUp(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	h, s := testHost(t)
	s.sftp = func(c ssh.Channel) { _, _ = io.Copy(io.Discard, c) }
	h.stallLimit, h.sftpDirs = 8*time.Second, s.path
	f, p := oldFile(t), NewPayload(noise(1000))
	if err := h.Upload(testContext(t), f, p, nil); err != nil {
		t.Fatal(err)
	}
	checkFile(t, f.Path, p.Content(), 0o755)
}

// No other user can read or replace the file, or the pipe in front of it, while it arrives.
func TestArrivingFileIsPrivate(t *testing.T) {
	for _, equip := range []func(*server){withProgram, withSubsystem} {
		for what, send := range senders {
			w := newWorkstation(t)
			s, target := pinned(t, w)
			equip(s)
			withSudo(passwordless)(s)
			s.program("gzip", `#!/bin/sh
pipe=$(readlink /proc/$$/fd/0)
modes=$(stat -Lc %a /proc/$$/fd/1 "$pipe" "${pipe%/*}")
case $(echo $modes) in "600 600 700" | "600 600 711") ;; *) echo $modes >&2; exit 1 ;; esac
PATH=${PATH#*:} exec gzip "$@"
`)
			h := dialed(t, w, target)
			h.sftpDirs = s.path
			setSlow(h, true)
			if err := send(t, h, oldFile(t), NewPayload(make([]byte, 3<<20))); err != nil {
				t.Errorf("%s: %v", what, err)
			}
		}
	}
}

func sftpServer(t *testing.T) string {
	t.Helper()
	for _, dir := range filepath.SplitList(sftpDirs) {
		if program := filepath.Join(dir, "sftp-server"); exists(program) {
			return program
		}
	}
	return testenv.Need(t, "sftp-server")
}

func withProgram(s *server) { s.program("sftp-server", "#!/bin/sh\nexec "+sftpServer(s.t)+" \"$@\"\n") }

func withSubsystem(s *server) {
	program := sftpServer(s.t)
	s.sftp = func(c ssh.Channel) {
		_, _ = io.WriteString(c, s.greeting)
		cmd := exec.Command(program)
		cmd.Stdout = c
		if stdin, err := cmd.StdinPipe(); err == nil {
			go func() {
				_, _ = io.Copy(stdin, c)
				_ = stdin.Close()
			}()
			_ = cmd.Run()
		}
	}
}

func withShell(shell string) func(*server) {
	return func(s *server) { s.shell, s.greeting = testenv.Need(s.t, shell), "Welcome to node1\nlast login: never" }
}

const passwordless = "#!/bin/sh\n[ \"$1\" = -n ] || exit 1\nshift\nexec \"$@\"\n"

func withSudo(script string) func(*server) {
	return func(s *server) {
		name, _ := owner(s.t)
		s.program("id", "#!/bin/sh\n[ \"$1\" = -u ] && echo 1000 || echo "+name+"\n")
		s.program("sudo", strings.ReplaceAll(script, "$NAME", "sudo"))
		s.program("doas", "#!/bin/sh\nexit 1\n")
	}
}

func noise(size int) []byte {
	content := make([]byte, size)
	_, _ = rand.Read(content)
	return content
}

func oldFile(t *testing.T) File {
	t.Helper()
	name, group := owner(t)
	f := File{Path: filepath.Join(t.TempDir(), "it's a file"), Mode: 0o755, Owner: name, Group: group}
	if err := os.WriteFile(f.Path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	return f
}

// checkOldFile first waits for the host to give up the new file.
func checkOldFile(t *testing.T, f File) {
	t.Helper()
	arriving := filepath.Join(filepath.Dir(f.Path), ".muster-new-"+filepath.Base(f.Path))
	for deadline := time.Now().Add(30 * time.Second); exists(arriving) && time.Now().Before(deadline); {
		<-time.After(10 * time.Millisecond)
	}
	checkFile(t, f.Path, []byte("old"), 0o600)
}

// carrierLog is a debug log that keeps the carrier of the last transfer without an error.
type carrierLog struct{ last atomic.Value }

var carrierField = regexp.MustCompile(`carrier=(\w+) error=<nil>`)

func (l *carrierLog) Write(line []byte) (int, error) {
	if match := carrierField.FindSubmatch(line); match != nil {
		l.last.Store(string(match[1]))
	}
	return len(line), nil
}

func (l *carrierLog) take() string {
	last, _ := l.last.Swap("").(string)
	return last
}

// wire is the network in front of a server. It ends the connection that sends beyond a number of bytes.
type wire struct{ left atomic.Int64 }

func (w *wire) cutAfter(bytes int64) { w.left.Store(bytes) }

func (w *wire) Write(p []byte) (int, error) {
	if w.left.Add(-int64(len(p))) < 0 {
		return 0, io.ErrClosedPipe
	}
	return len(p), nil
}

// newWire changes the port of the target.
func newWire(t *testing.T, target *Target) *wire {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	w, address := &wire{}, net.JoinHostPort(target.Address, fmt.Sprint(target.Port))
	target.Port = listener.Addr().(*net.TCPAddr).Port
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			far, err := net.Dial("tcp", address)
			if err != nil {
				_ = near.Close()
				continue
			}
			carry := func(to io.Writer, from io.Reader) {
				_, _ = io.Copy(to, from)
				_, _ = near.Close(), far.Close()
			}
			go carry(io.MultiWriter(w, far), near)
			go carry(near, far)
		}
	}()
	return w
}
