package userkey

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/armor"
	"filippo.io/age/plugin"
	"golang.org/x/crypto/ssh"
	"golang.org/x/term"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// PassphraseVariable is the environment variable with the passphrase of an identity file.
const PassphraseVariable = "MUSTER_CA_IDENTITY_PASSPHRASE"

const (
	byteOrderMark  = "\uFEFF"
	pluginIdentity = "AGE-PLUGIN-"
	ageHeader      = "age-encryption.org/"
)

// Identity is a file of private keys that decrypt.
type Identity struct {
	// Locked says that the file has a passphrase. It is asked for once, when a key is needed.
	Locked bool

	file   string
	public ssh.PublicKey // of a locked SSH key; nil if it is unknown
	keys   func() ([]age.Identity, error)
}

// ReadIdentity reads a file of age-keygen, of a plugin of age, of age -p or of ssh-keygen.
// passphrase is nil if there is no way to ask for one. The error is never fs.ErrNotExist.
func ReadIdentity(file string, passphrase func(file string) ([]byte, error)) (*Identity, error) {
	text, err := os.ReadFile(file)
	switch {
	case err != nil && isPrivate(file):
		return nil, &Error{errors.New("the identity is a private key, not the name of a file"), "write the key to a file, and pass its path"}
	case err != nil:
		return nil, fmt.Errorf("read the identity %s: %s", file, errors.Unwrap(err).Error())
	}
	i := &Identity{file: file}
	if bytes.HasPrefix(text, []byte(ageHeader)) {
		return i.lockedBy(passphrase, func(secret []byte) ([]age.Identity, error) { return decryptIdentities(bytes.NewReader(text), secret) }), nil
	}
	if text = tidy(text); bytes.HasPrefix(text, []byte(armor.Header)) {
		return i.lockedBy(passphrase, func(secret []byte) ([]age.Identity, error) {
			return decryptIdentities(armor.NewReader(bytes.NewReader(text)), secret)
		}), nil
	}
	keys, err := parseIdentities(text)
	if locked := (*ssh.PassphraseMissingError)(nil); errors.As(err, &locked) {
		if i.public = locked.PublicKey; i.public == nil { // a key in PEM has it only beside it, if at all
			line, _ := os.ReadFile(file + ".pub")
			i.public, _, _, _, _ = ssh.ParseAuthorizedKey(line)
		}
		return i.lockedBy(passphrase, func(secret []byte) ([]age.Identity, error) { return sshIdentity(DecryptSSH(text, secret)) }), nil
	}
	if errors.Is(err, ErrUnsupported) {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s %w", file, errNoIdentity)
	}
	i.keys = func() ([]age.Identity, error) { return keys, nil }
	return i, nil
}

var errNoIdentity = errors.New("contains no age identity and no private ssh-ed25519 or ssh-rsa key")

func (i *Identity) lockedBy(passphrase func(string) ([]byte, error), unlock func([]byte) ([]age.Identity, error)) *Identity {
	i.Locked = true
	i.keys = sync.OnceValues(func() ([]age.Identity, error) {
		if passphrase == nil {
			return nil, noTerminal(i.file)
		}
		secret, err := passphrase(i.file)
		if err != nil {
			return nil, err
		}
		keys, err := unlock(secret)
		switch {
		case errors.Is(err, x509.IncorrectPasswordError):
			return nil, &Error{fmt.Errorf("the passphrase of %s is wrong", i.file), "run the command again with the right passphrase"}
		case err != nil:
			return nil, fmt.Errorf("%s: %w", i.file, err)
		}
		return keys, nil
	})
	return i
}

// Unwrap implements age.Identity. Its error is age.ErrIncorrectIdentity or an *Error.
func (i *Identity) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	if i.public != nil && !addressed(stanzas, i.public) {
		return nil, age.ErrIncorrectIdentity
	}
	keys, failure := i.keys()
	for _, key := range keys {
		switch fileKey, err := key.Unwrap(stanzas); {
		case err == nil:
			return fileKey, nil
		case !errors.Is(err, age.ErrIncorrectIdentity):
			failure = explainPlugin(err)
		}
	}
	var explained *Error
	switch {
	case failure == nil:
		return nil, age.ErrIncorrectIdentity
	case errors.As(failure, &explained):
		return nil, failure
	}
	return nil, &Error{failure, "check the identity " + i.file + ", or pass another one"}
}

// addressed reports whether a header has a stanza with the tag of an SSH key.
func addressed(stanzas []*age.Stanza, public ssh.PublicKey) bool {
	sum := sha256.Sum256(public.Marshal())
	return slices.ContainsFunc(stanzas, func(s *age.Stanza) bool {
		return s.Type == public.Type() && slices.Contains(s.Args, base64.RawStdEncoding.EncodeToString(sum[:4]))
	})
}

func parseIdentities(text []byte) ([]age.Identity, error) {
	if bytes.Contains(text, []byte("PRIVATE KEY-----")) {
		return sshIdentity(ParseSSH(text))
	}
	var keys []age.Identity
	for line := range strings.SplitSeq(string(text), "\n") {
		switch {
		case line == "" || line[0] == '#':
		case strings.HasPrefix(line, pluginIdentity):
			key, err := plugin.NewIdentity(line, pluginUI())
			if err != nil {
				return nil, errNoIdentity
			}
			keys = append(keys, key)
		default:
			native, err := age.ParseIdentities(strings.NewReader(line))
			if err != nil {
				return nil, errNoIdentity
			}
			keys = append(native, keys...) // first: they need no touch
		}
	}
	if len(keys) == 0 {
		return nil, errNoIdentity
	}
	return keys, nil
}

func decryptIdentities(sealed io.Reader, passphrase []byte) ([]age.Identity, error) {
	key, err := age.NewScryptIdentity(string(passphrase))
	if err != nil {
		return nil, err
	}
	content, err := age.Decrypt(sealed, key)
	if wrong := (*age.NoIdentityMatchError)(nil); errors.As(err, &wrong) {
		if !slices.Contains(wrong.StanzaTypes, "scrypt") {
			return nil, errors.New("it is encrypted for a key, not with a passphrase")
		}
		return nil, x509.IncorrectPasswordError
	}
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(content)
	if err != nil {
		return nil, err
	}
	return parseIdentities(tidy(text))
}

func sshIdentity(private any, err error) ([]age.Identity, error) {
	if err != nil {
		return nil, err
	}
	var key age.Identity
	switch private := private.(type) {
	case *ed25519.PrivateKey:
		key, err = agessh.NewEd25519Identity(*private)
	case ed25519.PrivateKey:
		key, err = agessh.NewEd25519Identity(private)
	case *rsa.PrivateKey:
		key, err = agessh.NewRSAIdentity(private)
	default:
		err = errNoIdentity
	}
	return []age.Identity{key}, err
}

// tidy undoes what editors, password managers and Windows do to a text: UTF-16, a byte order mark,
// other line ends, and spaces around lines.
func tidy(text []byte) []byte {
	text, _, _ = transform.Bytes(unicode.BOMOverride(transform.Nop), text) // it replaces invalid UTF-16, and has no error
	var lines []byte
	for line := range bytes.FieldsFuncSeq(text, func(r rune) bool { return r == '\r' || r == '\n' }) {
		if line = bytes.TrimSpace(line); len(line) > 0 {
			lines = append(append(lines, line...), '\n')
		}
	}
	return lines
}

// AskPassphrase takes the passphrase of a file from PassphraseVariable, or else from the terminal.
func AskPassphrase(file string) ([]byte, error) {
	if given := os.Getenv(PassphraseVariable); given != "" {
		return []byte(given), nil
	}
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil {
		return nil, noTerminal(file)
	}
	defer tty.Close()
	fmt.Fprintf(tty, "passphrase of %s: ", file)
	defer fmt.Fprintln(tty)
	return term.ReadPassword(int(tty.Fd()))
}

func noTerminal(file string) error {
	return &Error{fmt.Errorf("%s has a passphrase, and there is no terminal to ask for it", file),
		"run the command in a terminal, or set " + PassphraseVariable + "; an ssh-agent cannot decrypt"}
}
