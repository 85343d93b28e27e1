package remote

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"muster/provision/hint"
)

// ErrHostKey is wrapped by every error about a host key that is unknown, has
// changed or is revoked. Nothing secret was sent.
var ErrHostKey = errors.New("host key not trusted")

// HostKeyError says which host presented which key, and why it is refused.
type HostKeyError struct {
	Name        string // Target.Name of the host, or of the bastion
	Host        string // name and address
	Reason      string
	Fingerprint string // of the key presented; empty when there was none
	KeyType     string
	// Unknown is true for a host without a known key. A key that has changed or
	// is revoked is not unknown.
	Unknown bool
	hint    string
	revoked bool
}

func (e *HostKeyError) Error() string {
	text := e.Host + ": " + e.Reason
	if e.Fingerprint != "" {
		text += fmt.Sprintf(" (presented %s %s)", e.KeyType, e.Fingerprint)
	}
	return text
}

// Hint says how to fix it.
func (e *HostKeyError) Hint() string { return e.hint }

// KeyFile returns where the host has its key, with the defaults of sshd.
func (e *HostKeyError) KeyFile() string { return keyFile(e.KeyType) }

// Is makes errors.Is(err, ErrHostKey) true.
func (e *HostKeyError) Is(target error) bool { return target == ErrHostKey }

// trust is what the configuration says about the host key of one hop.
type trust struct {
	fingerprint string // pinned in the inventory; only revoked keys of the rest count then
	userFiles   []string
	globalFiles []string
	revoked     []string // files of revoked keys
	command     []string // prints more lines for known_hosts
	alias       string   // the host's name in known_hosts, if it is another one
	algorithms  []string // in the order of preference
	policy      string   // StrictHostKeyChecking: "", "accept-new" or "no"
	checkIP     bool
	trustLocal  bool // loopback addresses need no key
	hashNames   bool
}

// Values of trust.policy. Everything else is strict.
const (
	acceptNew = "accept-new"
	acceptAll = "no"
)

// hostKeyCheck verifies the key of one hop.
type hostKeyCheck struct {
	hop  hop
	dial *Dialer // its log, and its lock for known_hosts
	// offers are lists of algorithms to ask for, one list in each handshake until
	// the right key is presented.
	offers [][]string
	verify func(addr net.Addr, key ssh.PublicKey) error
	// passedChanged is set when StrictHostKeyChecking has let a changed key through.
	passedChanged bool
}

func (d *Dialer) newHostKeyCheck(ctx context.Context, h hop) *hostKeyCheck {
	c := &hostKeyCheck{hop: h, dial: d}
	if h.trust.fingerprint != "" {
		// A fingerprint does not show the type of its key: every type gets a turn.
		for i := range families {
			var offer []string
			for j := range families {
				offer = append(offer, families[(i+j)%len(families)].algorithms...)
			}
			for _, a := range h.trust.algorithms {
				if !slices.Contains(offer, a) {
					offer = append(offer, a)
				}
			}
			c.offers = append(c.offers, offer)
		}
		// If known_hosts or an earlier login tells the type, one connection is enough.
		for _, k := range readKnownKeys(slices.Concat(h.trust.userFiles, h.trust.globalFiles), c.name()) {
			if ssh.FingerprintSHA256(k.key) == h.trust.fingerprint {
				c.offerOnly(k.key.Type())
			}
		}
		c.offerOnly(c.cached())
		c.verify = func(_ net.Addr, key ssh.PublicKey) error { return c.verifyPinned(ctx, key) }
		return c
	}
	c.offers = [][]string{c.order(ctx)}
	c.verify = func(addr net.Addr, key ssh.PublicKey) error { return c.verifyKnown(ctx, addr, key) }
	return c
}

func (c *hostKeyCheck) verifyPinned(ctx context.Context, key ssh.PublicKey) error {
	plain := plainKey(key)
	if ssh.FingerprintSHA256(plain) != c.hop.trust.fingerprint {
		return c.notPinned(present(plain))
	}
	for _, file := range c.hop.trust.revoked {
		if err := c.checkRevoked(ctx, file, key); err != nil {
			return err
		}
	}
	known := c.known(ctx, c.name(), "HOSTNAME", key)
	for _, k := range []ssh.PublicKey{key, plain} {
		if result, stored := judge(known, k); result == keyRevoked {
			return c.revokedBy(present(plain), stored[0].place)
		}
	}
	c.cache(plain.Type())
	return nil
}

// plainKey returns the key of a certificate, and any other key as it is.
func plainKey(key ssh.PublicKey) ssh.PublicKey {
	if cert, ok := key.(*ssh.Certificate); ok {
		return cert.Key
	}
	return key
}

func (c *hostKeyCheck) revokedBy(key presented, place string) error {
	refused := c.refuse(key, "host key is revoked by "+place, revokedHint)
	refused.revoked = true
	return refused
}

func isRevoked(err error) bool {
	var refused *HostKeyError
	return errors.As(err, &refused) && refused.revoked
}

// warnChanged tells of a changed key that StrictHostKeyChecking lets through.
func (c *hostKeyCheck) warnChanged(fingerprint string) {
	c.passedChanged = true
	c.dial.warnOnce(c.hop.title()+": host key has changed; muster connects because StrictHostKeyChecking is off", "key", fingerprint)
}

// presented is a host key in messages.
type presented struct{ keyType, fingerprint string }

func present(key ssh.PublicKey) presented { return presented{key.Type(), ssh.FingerprintSHA256(key)} }

func (c *hostKeyCheck) notPinned(key presented) error {
	return c.refuse(key, "host key does not match the fingerprint pinned in the inventory, "+c.hop.trust.fingerprint,
		"someone may be intercepting the connection, or the host was reinstalled; compare with the output of "+
			"ssh-keygen -lf "+keyFile(key.keyType)+" on the host's console before you change hostKey")
}

// name is the name of the host in known_hosts.
func (c *hostKeyCheck) name() string {
	if c.hop.trust.alias != "" {
		return strings.ToLower(c.hop.trust.alias)
	}
	return knownName(c.hop.host, c.hop.port)
}

// known returns the stored keys of a host. What is "ORDER" or "HOSTNAME", and key
// is nil for the first: the command of KnownHostsCommand is told so.
func (c *hostKeyCheck) known(ctx context.Context, name, what string, key ssh.PublicKey) []knownKey {
	t := c.hop.trust
	keys := readKnownKeys(slices.Concat(t.userFiles, t.globalFiles), name)
	if len(t.command) == 0 {
		return keys
	}
	keyType, blob := "NONE", "NONE"
	if key != nil {
		keyType, blob = key.Type(), base64.StdEncoding.EncodeToString(key.Marshal())
	}
	args := make([]string, len(t.command))
	for i, arg := range t.command {
		args[i] = strings.NewReplacer("%H", name, "%I", what, "%K", blob, "%t", keyType).Replace(arg)
	}
	text, err := exec.CommandContext(ctx, args[0], args[1:]...).Output()
	if err != nil {
		c.dial.opts.Log.Warn("KnownHostsCommand failed", "command", strings.Join(args, " "), "reason", err)
		return keys
	}
	return append(keys, knownKeys("KnownHostsCommand", text, name)...)
}

// order puts the algorithms of stored keys first, unless the preferred key type
// is stored: a host presents the key that it is known by.
func (c *hostKeyCheck) order(ctx context.Context) []string {
	algorithms := c.hop.trust.algorithms
	known := c.known(ctx, c.name(), "ORDER", nil)
	stored := func(algorithm string) bool {
		return slices.ContainsFunc(known, func(k knownKey) bool {
			return k.marker == "" && k.key.Type() == plainType(algorithm)
		})
	}
	authority := slices.ContainsFunc(known, func(k knownKey) bool { return k.marker == "@cert-authority" })
	if len(algorithms) == 0 || stored(algorithms[0]) {
		return algorithms
	}
	var first, last []string
	for _, a := range algorithms {
		if stored(a) || authority && slices.Contains(certificateAlgorithms, a) {
			first = append(first, a)
		} else {
			last = append(last, a)
		}
	}
	return append(first, last...)
}

// verdict is the result of a search in known_hosts.
type verdict int

const (
	keyUnknown verdict = iota
	keyKnown
	keyChanged
	keyRevoked
)

// judge compares a key with the stored ones as ssh does: a host with stored keys
// has changed when it presents another one, of whatever type.
func judge(known []knownKey, key ssh.PublicKey) (verdict, []knownKey) {
	cert, _ := key.(*ssh.Certificate)
	result := keyUnknown
	var others []knownKey
	for _, k := range known {
		same := sameKey(k.key, key) || cert != nil && sameKey(k.key, cert.SignatureKey)
		switch {
		case k.marker == "@revoked" && same:
			return keyRevoked, []knownKey{k}
		case (k.marker == "@cert-authority") != (cert != nil) || k.marker == "@revoked":
		case same:
			result = keyKnown
		case cert == nil && k.key.Type() != dsaAlgorithm: // the own client has not asked for that type
			others = append(others, k)
		}
	}
	if result == keyUnknown && len(others) > 0 {
		result = keyChanged
	}
	return result, others
}

func sameKey(a, b ssh.PublicKey) bool { return bytes.Equal(a.Marshal(), b.Marshal()) }

// verifyKnown decides as ssh does without a terminal.
func (c *hostKeyCheck) verifyKnown(ctx context.Context, addr net.Addr, key ssh.PublicKey) error {
	t := c.hop.trust
	for _, file := range t.revoked {
		if err := c.checkRevoked(ctx, file, key); err != nil {
			return err
		}
	}
	ip := directIP(c.hop, addr)
	if t.trustLocal && ip.IsLoopback() && t.alias == "" {
		return nil
	}
	known := c.known(ctx, c.name(), "HOSTNAME", key)
	if cert, ok := key.(*ssh.Certificate); ok {
		result, _ := judge(known, key)
		host := strings.ToLower(c.hop.host)
		if t.alias != "" {
			host = t.alias
		}
		if result == keyKnown && validFor(cert, host) == nil {
			return nil
		}
		if result != keyRevoked {
			key = cert.Key // the host may be known by its plain key
		}
	}
	result, stored := judge(known, key)
	if result == keyUnknown && t.alias == "" && c.hop.port != defaultPort {
		if plain, _ := judge(c.known(ctx, strings.ToLower(c.hop.host), "HOSTNAME", key), key); plain == keyKnown {
			return nil
		}
	}
	if t.checkIP && t.alias == "" && ip != nil && (result == keyKnown || result == keyUnknown) && t.policy != acceptAll {
		if byIP, others := judge(c.known(ctx, knownName(ip.String(), c.hop.port), "ADDRESS", key), key); byIP == keyChanged {
			result, stored = byIP, others
		}
	}
	switch {
	case result == keyKnown:
		return nil
	case result == keyUnknown && (t.policy == acceptNew || t.policy == acceptAll):
		c.remember(key)
		return nil
	case t.policy == acceptAll && !c.hop.bastion: // ssh, too, connects to nothing behind such a host
		c.warnChanged(ssh.FingerprintSHA256(key))
		return nil
	case result == keyRevoked:
		return c.revokedBy(present(key), stored[0].place)
	case result == keyChanged:
		return c.changed(present(key), list(stored))
	case knownByDSA(c.hop, known):
		return errKnownByDSA
	}
	return c.unknown(present(key))
}

// directIP is the address of a host without a proxy.
func directIP(h hop, addr net.Addr) net.IP {
	if tcp, ok := addr.(*net.TCPAddr); ok && h.proxyCommand == "" && !h.jumped {
		return tcp.IP
	}
	return nil
}

// validFor checks a host certificate. Its names may be patterns.
func validFor(cert *ssh.Certificate, host string) error {
	if cert.CertType != ssh.HostCert {
		return errors.New("it is no host certificate")
	}
	if len(cert.ValidPrincipals) == 0 {
		return checkNameless(cert)
	}
	for _, name := range cert.ValidPrincipals {
		if matchesPattern(name, host) {
			host = name
			break
		}
	}
	return new(ssh.CertChecker).CheckCert(host, cert)
}

const revokedHint = "remove the old host key on the host's console and create a new one with ssh-keygen -A"

// checkRevoked searches a file of RevokedHostKeys: a list of public keys, or a binary
// one that ssh-keygen reads. A file that cannot be read refuses all hosts, as for ssh.
func (c *hostKeyCheck) checkRevoked(ctx context.Context, file string, key ssh.PublicKey) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return hint.Add(fmt.Errorf("read RevokedHostKeys: %w", err), "correct RevokedHostKeys in the SSH configuration")
	}
	if bytes.HasPrefix(text, []byte("SSHKRL\n")) {
		cmd := exec.CommandContext(ctx, "ssh-keygen", "-Q", "-f", file, "/dev/stdin")
		cmd.Stdin = bytes.NewReader(ssh.MarshalAuthorizedKey(key))
		if out, err := cmd.CombinedOutput(); err != nil {
			return c.revokedBy(present(key), file+": "+lastLines(string(out), 1))
		}
		return nil
	}
	cert, _ := key.(*ssh.Certificate)
	for line := range bytes.Lines(text) {
		revoked, _, _, _, err := ssh.ParseAuthorizedKey(line)
		if err == nil && (sameKey(revoked, key) || cert != nil && (sameKey(revoked, cert.Key) || sameKey(revoked, cert.SignatureKey))) {
			return c.revokedBy(present(key), file)
		}
	}
	return nil
}

// remember adds the key to the user's known_hosts. A file that cannot be written
// is no reason to refuse the host.
func (c *hostKeyCheck) remember(key ssh.PublicKey) {
	c.dial.opts.Log.Info(fmt.Sprintf("%s: host key is new and accepted, as StrictHostKeyChecking says", c.hop.title()), "key", ssh.FingerprintSHA256(key))
	if len(c.hop.trust.userFiles) == 0 {
		return
	}
	name := c.name()
	if c.hop.trust.hashNames {
		salt := make([]byte, 20)
		_, _ = rand.Read(salt) // never fails
		name = "|1|" + base64.StdEncoding.EncodeToString(salt) + "|" + hashedName(salt, name)
	}
	c.dial.knownHosts.Lock()
	defer c.dial.knownHosts.Unlock()
	file := c.hop.trust.userFiles[0]
	err := os.MkdirAll(filepath.Dir(file), 0o700)
	if err == nil {
		var f *os.File
		if f, err = os.OpenFile(file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600); err == nil {
			if text, _ := os.ReadFile(file); len(text) > 0 && !bytes.HasSuffix(text, []byte("\n")) {
				name = "\n" + name
			}
			_, err = fmt.Fprintf(f, "%s %s", name, ssh.MarshalAuthorizedKey(key))
			err = errors.Join(err, f.Close())
		}
	}
	if err != nil {
		c.dial.opts.Log.Warn("the new host key was not saved", "file", file, "reason", err)
	}
}

func (c *hostKeyCheck) unknown(key presented) error {
	fix := "run muster trust, which adds it to the inventory as hostKey: " + key.fingerprint
	if c.hop.fromProxyJump { // the inventory has no place for its key
		fix = "accept it with: " + c.hop.sshCommand()
	}
	refused := c.refuse(key, "host key is not known", "compare it with ssh-keygen -lf "+keyFile(key.keyType)+" on the host's console, then "+fix)
	refused.Unknown = true
	return refused
}

func (c *hostKeyCheck) changed(key presented, stored string) error {
	return c.refuse(key, "host key has changed: known_hosts has "+stored,
		fmt.Sprintf("someone may be intercepting the connection, or the host was reinstalled; compare with ssh-keygen -lf %s on the host's console, and only then run: ssh-keygen -R '%s'",
			keyFile(key.keyType), c.name()))
}

func (c *hostKeyCheck) refuse(key presented, reason, hint string) *HostKeyError {
	return &HostKeyError{Name: c.hop.name, Host: c.hop.title(), Reason: reason, hint: hint, KeyType: key.keyType, Fingerprint: key.fingerprint}
}

func list(keys []knownKey) string {
	var out []string
	for _, k := range keys {
		out = append(out, fmt.Sprintf("%s %s (%s)", k.key.Type(), ssh.FingerprintSHA256(k.key), k.place))
	}
	return strings.Join(out, ", ")
}

// keyFile is where sshd keeps the host key of a type.
func keyFile(keyType string) string {
	name := "ed25519"
	switch {
	case strings.HasPrefix(keyType, "ecdsa"):
		name = "ecdsa"
	case strings.Contains(keyType, "rsa"):
		name = "rsa"
	case keyType == dsaAlgorithm:
		name = "dsa"
	}
	return "/etc/ssh/ssh_host_" + name + "_key.pub"
}
