package remote

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/crypto/ssh"

	"muster/pki/userkey"
	"muster/provision/hint"
	"muster/templates/shellword"
)

// Prompt asks the operator for a secret and returns it. The question says what
// the secret is for.
type Prompt func(question string) ([]byte, error)

// keyring has the keys to log in with. Hosts share it, so that a passphrase is
// asked for once even if many hosts need the key.
type keyring struct {
	agents agents
	prompt Prompt
	log    *slog.Logger

	asking atomic.Int32 // hosts that wait for the operator

	mu    sync.Mutex
	files map[string]*identity
}

func newKeyring(opts Options) *keyring {
	k := &keyring{prompt: opts.Prompt, log: opts.Log, files: map[string]*identity{}}
	k.agents = agents{log: opts.Log, asking: &k.asking, timeout: agentTimeout, stuck: map[string]bool{}}
	return k
}

// identity is an identity file. Its private half may be encrypted, of an unknown
// format, or only in an agent.
type identity struct {
	path string
	// public is nil if ssh does not know it before it uses the private half: then the
	// keys of the agent come first, even this one.
	public ssh.PublicKey
	// certAsPublic is in the place of the public half: in the file itself or in FILE.pub.
	certAsPublic *userCertificate
	certBeside   *userCertificate // in FILE-cert.pub
	unlock       func() (ssh.Signer, error)
	// problem is why the file has no usable private key; nil if it has one.
	problem error
	// foreign is set for a type of key that only ssh can use.
	foreign bool
}

// identity reads an identity file once.
func (k *keyring) identity(path string) *identity {
	k.mu.Lock()
	defer k.mu.Unlock()
	id := k.files[path]
	if id == nil {
		id = k.read(path)
		k.files[path] = id
	}
	return id
}

func (k *keyring) read(path string) *identity {
	if cert := readCertificate(path); cert != nil {
		return &identity{path: path, certAsPublic: cert}
	}
	id := &identity{path: path, certAsPublic: readCertificate(path + ".pub"), certBeside: readCertificate(path + "-cert.pub")}
	if id.certAsPublic == nil {
		id.public = readPublic(path + ".pub")
	}
	text, err := os.ReadFile(path)
	if err != nil {
		id.problem = hint.Add(fmt.Errorf("read the identity file: %w", err), "correct identityFile, or run ssh-add to use a key of the agent")
		return id
	}
	if public := readPublic(path); public != nil {
		id.public = public
		id.problem = hint.Add(fmt.Errorf("identity file %s has only the public key", path), "load the private key with ssh-add, or use its file")
		return id
	}
	signer, err := signerOf(userkey.ParseSSH(text))
	var locked *ssh.PassphraseMissingError
	switch {
	case err == nil:
		if id.public != nil || bytes.Contains(text, []byte("BEGIN OPENSSH PRIVATE KEY")) {
			id.public = signer.PublicKey()
		}
		id.unlock = func() (ssh.Signer, error) { return signer, nil }
	case errors.As(err, &locked) && locked.PublicKey != nil && strings.HasPrefix(locked.PublicKey.Type(), "sk-"):
		id.public, id.problem, id.foreign = locked.PublicKey, hardwareProblem(path), true
	case errors.As(err, &locked):
		if locked.PublicKey != nil {
			id.public = locked.PublicKey
		}
		id.unlock = sync.OnceValues(func() (ssh.Signer, error) { return k.ask(path, text) })
	default:
		id.problem, id.foreign = formatProblem(path, text, err), isForeignKey(err)
	}
	return id
}

func signerOf(private any, err error) (ssh.Signer, error) {
	if err != nil {
		return nil, err
	}
	return ssh.NewSignerFromKey(private)
}

// formatProblem names the format of a file that is no usable private key.
func formatProblem(path string, text []byte, err error) error {
	switch {
	case errors.Is(err, userkey.ErrUnsupported):
		return fmt.Errorf("identity file %s: %w", path, err)
	case len(bytes.TrimSpace(text)) == 0:
		return hint.Add(fmt.Errorf("identity file %s is empty", path), "restore it, or use another key")
	case bytes.HasPrefix(text, []byte("PuTTY-User-Key-File")):
		return hint.Add(fmt.Errorf("identity file %s has the format of PuTTY", path),
			fmt.Sprintf("convert it: puttygen %s -O private-openssh -o %s",
				shellword.Quote(path), shellword.Quote(strings.TrimSuffix(path, ".ppk")+".key")))
	case bytes.Contains(text, []byte("BEGIN OPENSSH PRIVATE KEY")) && strings.Contains(err.Error(), "unhandled key type"):
		return hardwareProblem(path)
	}
	return hint.Add(fmt.Errorf("identity file %s: %w", path, err), "use a private key created by ssh-keygen")
}

func hardwareProblem(path string) error {
	return hint.Add(fmt.Errorf("identity file %s belongs to a hardware key", path), "run ssh-add "+shellword.Quote(path))
}

func readPublic(path string) ssh.PublicKey {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	public, _, _, _, err := ssh.ParseAuthorizedKey(text)
	if err != nil {
		return publicDSA(string(text))
	}
	return public
}

// agentKey is the name of an offer without an identity file.
const agentKey = "a key of the agent"

// offer is a key to offer to a server.
type offer struct {
	name   string
	public ssh.PublicKey // nil if only open knows it
	open   func() (ssh.Signer, error)
}

func opened(name string, signer ssh.Signer) offer {
	return offer{name: name, public: signer.PublicKey(), open: func() (ssh.Signer, error) { return signer, nil }}
}

// offers returns the keys for a hop in the order of ssh: certificates of
// CertificateFile, identity files whose keys are in the agent, other keys of the
// agent, other identity files. An identity file of the inventory comes first.
// Problems are those of files without a usable key.
func (k *keyring) offers(h hop, held []ssh.Signer) (offers []offer, problems []error) {
	var files []offer
	var identities []*identity
	for _, path := range h.identityFiles {
		identities = append(identities, k.identity(path))
	}
	addCertificate := func(list []offer, cert *userCertificate) []offer {
		signer, err := k.certified(h, cert, identities, held)
		if err == nil {
			return append(list, opened(cert.path, signer))
		}
		// Another certificate must not hide why the key of the inventory was refused.
		if !h.identityGiven || cert.path == h.identityFiles[0] {
			problems = append(problems, err)
		}
		return list
	}
	for _, id := range identities {
		if id.public != nil || id.unlock != nil {
			files = append(files, k.offerOf(id))
		}
		if id.problem != nil && (h.identityGiven || !errors.Is(id.problem, fs.ErrNotExist)) {
			k.log.Debug("identity file is not usable", "reason", id.problem)
			problems = append(problems, id.problem)
		}
		for _, cert := range id.certificates(h) {
			files = addCertificate(files, cert)
		}
	}
	for _, path := range h.certificateFiles {
		cert := readCertificate(path)
		if cert == nil {
			problems = append(problems, hint.Add(fmt.Errorf("%s has no SSH user certificate", path), "correct CertificateFile in the SSH configuration"))
			continue
		}
		offers = addCertificate(offers, cert)
	}
	var inAgent, others []offer
	for _, signer := range held {
		i := -1
		for j, f := range files {
			if f.public != nil && sameKey(f.public, signer.PublicKey()) {
				i = j
				break
			}
		}
		switch {
		case i >= 0 && h.identityGiven:
			files[i] = opened(files[i].name, signer) // it needs no passphrase
		case i >= 0:
			inAgent = append(inAgent, opened(files[i].name, signer))
			files = append(files[:i:i], files[i+1:]...)
		case !h.identitiesOnly:
			others = append(others, opened(agentKey, signer))
		}
	}
	usable := files[:0:0]
	for _, f := range files {
		if f.open != nil {
			usable = append(usable, f)
		}
	}
	if h.identityGiven {
		return append(append(offers, usable...), others...), problems
	}
	return append(append(append(offers, inAgent...), others...), usable...), problems
}

// offerOf returns the key of an identity file, without open if the private half is
// elsewhere. The passphrase is asked for when a server has accepted the public
// half, or when that is not known.
func (k *keyring) offerOf(id *identity) offer {
	o := offer{name: id.path, public: id.public}
	switch {
	case id.unlock == nil:
	case id.public == nil:
		o.open = func() (ssh.Signer, error) { return k.unlocked(id) }
	default:
		o.open = func() (ssh.Signer, error) { return &fileKey{public: id.public, identity: id, ring: k}, nil }
	}
	return o
}

func (k *keyring) unlocked(id *identity) (ssh.Signer, error) {
	k.asking.Add(1)
	defer k.asking.Add(-1)
	return id.unlock()
}

// fileKey is the private key of an identity file, unlocked when it has to sign.
type fileKey struct {
	public   ssh.PublicKey
	identity *identity
	ring     *keyring
}

var _ ssh.AlgorithmSigner = (*fileKey)(nil)

func (f *fileKey) PublicKey() ssh.PublicKey { return f.public }

func (f *fileKey) Sign(rand io.Reader, data []byte) (*ssh.Signature, error) {
	return f.SignWithAlgorithm(rand, data, "")
}

func (f *fileKey) SignWithAlgorithm(rand io.Reader, data []byte, algorithm string) (*ssh.Signature, error) {
	signer, err := f.ring.unlocked(f.identity)
	if err != nil {
		return nil, err
	}
	if s, ok := signer.(ssh.AlgorithmSigner); ok {
		return s.SignWithAlgorithm(rand, data, algorithm)
	}
	return signer.Sign(rand, data)
}

// passphraseAttempts is how often the operator may type a passphrase.
const passphraseAttempts = 3

func (k *keyring) ask(path string, text []byte) (ssh.Signer, error) {
	if k.prompt == nil {
		return nil, hint.Add(fmt.Errorf("identity file %s is encrypted, and there is no terminal to ask for the passphrase", path),
			"run ssh-add "+shellword.Quote(path)+" first")
	}
	for range passphraseAttempts {
		passphrase, err := k.prompt("passphrase for " + path)
		if err != nil {
			return nil, fmt.Errorf("ask for the passphrase of %s: %w", path, err)
		}
		signer, err := signerOf(userkey.DecryptSSH(text, passphrase))
		clear(passphrase)
		if err == nil {
			return signer, nil
		}
		if hint.Of(err) != "" { // no passphrase would help
			return nil, fmt.Errorf("identity file %s: %w", path, err)
		}
	}
	return nil, hint.Add(fmt.Errorf("identity file %s: wrong passphrase %d times", path, passphraseAttempts),
		"check it with ssh-keygen -y -f "+shellword.Quote(path))
}
