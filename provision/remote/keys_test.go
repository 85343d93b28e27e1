package remote

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
)

// serveAgent serves an agent on a socket and returns a dialer that uses it.
func serveAgent(t *testing.T, w *workstation, held agent.Agent) *Dialer {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "agent")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() { _ = agent.ServeAgent(held, conn) }()
		}
	}()
	d := w.dialer()
	d.opts.AgentSocket = socket
	return d
}

// The server closes the connection after six keys. The right one is the last of 20.
func TestAgentWithManyKeys(t *testing.T) {
	w := newWorkstation(t)
	_, target := pinned(t, w)
	if err := os.Remove(filepath.Join(w.sshDir, "id_ed25519")); err != nil {
		t.Fatal(err)
	}
	ring := agent.NewKeyring()
	for range 19 {
		_, key := ed25519Key(t)
		if err := ring.Add(agent.AddedKey{PrivateKey: key}); err != nil {
			t.Fatal(err)
		}
	}
	d := serveAgent(t, w, ring)
	if _, err := d.Dial(testContext(t), target); err == nil || !strings.Contains(err.Error(), "the host refuses all 19 offered keys") {
		t.Fatalf("error %v", err)
	}
	if err := ring.Add(agent.AddedKey{PrivateKey: w.private}); err != nil {
		t.Fatal(err)
	}
	h, err := d.Dial(testContext(t), target)
	if err != nil {
		t.Fatal(err)
	}
	_ = h.Close()
}

// touchAgent has one FIDO key, which signs after a while.
type touchAgent struct {
	agent.Agent
	key   ed25519.PrivateKey
	delay time.Duration
}

const application = "ssh:"

func (a *touchAgent) public() []byte {
	return ssh.Marshal(struct {
		Name        string
		Key         []byte
		Application string
	}{ssh.KeyAlgoSKED25519, a.key.Public().(ed25519.PublicKey), application})
}

func (a *touchAgent) List() ([]*agent.Key, error) {
	return []*agent.Key{{Format: ssh.KeyAlgoSKED25519, Blob: a.public()}}, nil
}

func (a *touchAgent) Sign(_ ssh.PublicKey, data []byte) (*ssh.Signature, error) {
	<-time.After(a.delay) // the user takes this long
	app, message := sha256.Sum256([]byte(application)), sha256.Sum256(data)
	const flags, counter = "\x01", "\x00\x00\x00\x07" // the user was present
	signed := string(app[:]) + flags + counter + string(message[:])
	return &ssh.Signature{Format: ssh.KeyAlgoSKED25519, Blob: ed25519.Sign(a.key, []byte(signed)), Rest: []byte(flags + counter)}, nil
}

func (a *touchAgent) SignWithFlags(key ssh.PublicKey, data []byte, _ agent.SignatureFlags) (*ssh.Signature, error) {
	return a.Sign(key, data)
}

func (*touchAgent) Extension(string, []byte) ([]byte, error) {
	return nil, agent.ErrExtensionUnsupported
}

// A hardware key waits for its user longer than a handshake may take.
func TestHardwareKey(t *testing.T) {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	held := &touchAgent{Agent: agent.NewKeyring(), key: private, delay: time.Second}
	public, err := ssh.ParsePublicKey(held.public())
	if err != nil {
		t.Fatal(err)
	}
	w := newWorkstation(t)
	hostKey, _ := ed25519Key(t)
	s := newServer(t, public, hostKey)
	target := s.target("controller-0")
	target.HostKey = ssh.FingerprintSHA256(hostKey.PublicKey())
	d := serveAgent(t, w, held)
	d.opts.HandshakeTimeout = 700 * time.Millisecond
	h, err := d.Dial(testContext(t), target)
	if err != nil {
		t.Fatal(err)
	}
	_ = h.Close()
}

// The host trusts an authority and no key.
func TestUserCertificate(t *testing.T) {
	for _, place := range []string{"beside the key", "CertificateFile", "agent"} {
		t.Run(place, func(t *testing.T) {
			w := newWorkstation(t)
			s, target := pinned(t, w)
			authority, _ := ed25519Key(t)
			s.config.PublicKeyCallback = (&ssh.CertChecker{
				IsUserAuthority: func(key ssh.PublicKey) bool { return sameKey(key, authority.PublicKey()) },
			}).Authenticate
			cert := &ssh.Certificate{Key: w.key.PublicKey(), CertType: ssh.UserCert, ValidPrincipals: []string{"root"}, ValidBefore: ssh.CertTimeInfinity}
			if err := cert.SignCert(rand.Reader, authority); err != nil {
				t.Fatal(err)
			}
			ring := agent.NewKeyring()
			switch place {
			case "beside the key":
				w.write("id_ed25519-cert.pub", string(ssh.MarshalAuthorizedKey(cert)))
			case "CertificateFile":
				w.write("vault", string(ssh.MarshalAuthorizedKey(cert)))
				w.write("config", "CertificateFile ~/.ssh/vault\n")
			default:
				if err := ring.Add(agent.AddedKey{PrivateKey: w.private, Certificate: cert}); err != nil {
					t.Fatal(err)
				}
			}
			h, err := serveAgent(t, w, ring).Dial(testContext(t), target)
			if err != nil {
				t.Fatal(err)
			}
			_ = h.Close()
		})
	}
}

// A file without a usable key is named with the fix when no other key is accepted.
func TestUnusableIdentity(t *testing.T) {
	for text, want := range map[string][2]string{
		"":                                     {"is empty", "another key"},
		"PuTTY-User-Key-File-3: ssh-ed25519\n": {"has the format of PuTTY", "puttygen"},
		"hello\n":                              {"no key found", "created by ssh-keygen"},
	} {
		w := newWorkstation(t)
		_, target := pinned(t, w)
		w.write("other", text)
		target.IdentityFile = filepath.Join(w.sshDir, "other")
		_, err := w.dialer().Dial(testContext(t), target)
		if err == nil || !strings.Contains(err.Error(), want[0]) || !strings.Contains(hintOf(err), want[1]) {
			t.Errorf("%.20q: error %v, hint %q, want %q", text, err, hintOf(err), want)
		}
		ring := agent.NewKeyring()
		if err := ring.Add(agent.AddedKey{PrivateKey: w.private}); err != nil {
			t.Fatal(err)
		}
		h, err := serveAgent(t, w, ring).Dial(testContext(t), target)
		if err != nil {
			t.Errorf("%.20q: the agent has the key: %v", text, err)
			continue
		}
		_ = h.Close()
	}
}

// Some hosts require a second factor that asks nothing here.
func TestKeyboardInteractiveWithoutQuestions(t *testing.T) {
	for _, questions := range []int{0, 1} {
		w := newWorkstation(t)
		s, target := pinned(t, w)
		accept := s.config.PublicKeyCallback
		s.config.PublicKeyCallback = func(c ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
			if _, err := accept(c, key); err != nil {
				return nil, err
			}
			return nil, &ssh.PartialSuccessError{Next: ssh.ServerAuthCallbacks{
				KeyboardInteractiveCallback: func(_ ssh.ConnMetadata, ask ssh.KeyboardInteractiveChallenge) (*ssh.Permissions, error) {
					_, err := ask("", "look at your telephone", make([]string, questions), make([]bool, questions))
					return nil, err
				},
			}}
		}
		h, err := w.dialer().Dial(testContext(t), target)
		switch {
		case questions == 0 && err != nil:
			t.Error(err)
		case questions == 0:
			_ = h.Close()
		case !errors.Is(err, errQuestion):
			t.Errorf("error %v, want %v", err, errQuestion)
		}
	}
}
