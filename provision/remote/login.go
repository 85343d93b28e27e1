package remote

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/crypto/ssh"

	"muster/provision/hint"
)

// login offers keys to one server, over several connections if it allows only a
// few attempts in each.
type login struct {
	hop      hop
	offers   []offer
	problems []error         // why identity files have no usable key
	tried    map[string]bool // keys that were offered
	last     string          // the last of them
	files    []string        // identity files among them
	signing  error           // the first failure to sign with an accepted key
	// connections counts those that have failed, and refusals the earlier logins in which keys were offered.
	connections, refusals int

	signed      bool     // the server has accepted a key, and has got its signature
	banner      string   // the last one
	hostKey     string   // fingerprint of the verified host key
	hostKeyType string   // of the verified host key
	methods     []string // with which the server lets the login go on
	partial     bool     // the server has accepted one factor
	question    error    // that the server has asked
}

// next returns the next key to offer. The server closes the connection after a
// handful of wrong keys, so each is offered once.
func (l *login) next(server *ssh.ClientAuthContext) (ssh.AuthMethod, error) {
	l.methods, l.partial = server.AllowedMethods, len(server.PartialSuccessMethods) > 0
	for len(l.offers) > 0 && slices.Contains(server.AllowedMethods, "publickey") {
		o := l.offers[0]
		l.offers = l.offers[1:]
		if o.public != nil && l.tried[string(o.public.Marshal())] {
			continue
		}
		signer, err := o.open()
		if err != nil {
			l.failed(err)
			continue
		}
		blob := string(signer.PublicKey().Marshal())
		if l.tried[blob] {
			continue
		}
		l.tried[blob], l.last = true, blob
		if o.name != agentKey && !slices.Contains(l.files, o.name) {
			l.files = append(l.files, o.name)
		}
		if algorithms, ok := signer.(ssh.AlgorithmSigner); ok {
			signer = &watchedSigner{AlgorithmSigner: algorithms, login: l}
		}
		return ssh.PublicKeys(signer), nil
	}
	return nil, nil
}

func (l *login) failed(err error) {
	if l.signing == nil {
		l.signing = err
	}
}

// watchedSigner reports failures, which the handshake treats like a refused key.
type watchedSigner struct {
	ssh.AlgorithmSigner
	login *login
}

func (w *watchedSigner) Sign(rand io.Reader, data []byte) (*ssh.Signature, error) {
	return w.SignWithAlgorithm(rand, data, "")
}

func (w *watchedSigner) SignWithAlgorithm(rand io.Reader, data []byte, algorithm string) (*ssh.Signature, error) {
	signature, err := w.AlgorithmSigner.SignWithAlgorithm(rand, data, algorithm)
	if err != nil {
		w.login.failed(err)
	}
	w.login.signed = err == nil
	return signature, err
}

var errQuestion = errors.New("the host asks for a password or a code")

// answerNothing is for hosts that require keyboard-interactive authentication and
// ask nothing, for example because a telephone confirms the login.
func (l *login) answerNothing(_, _ string, questions []string, _ []bool) ([]string, error) {
	if len(questions) > 0 {
		l.question = fmt.Errorf("%w (%q)", errQuestion, strings.TrimSpace(questions[0]))
		return nil, l.question
	}
	return nil, nil
}

// tooManyKeys is true if the server closed the connection because of the number of
// keys.
func tooManyKeys(err error) bool {
	return strings.Contains(strings.ToLower(err.Error()), "too many authentication")
}

// closedEarly is true if the server closed the connection before all keys were
// offered. Some servers do so without a reason; then the answer to the last key is
// missing, and the key is offered again.
func (l *login) closedEarly(err error) bool {
	if len(l.offers) == 0 || l.endedAfterKey(err) {
		return false
	}
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		delete(l.tried, l.last)
		return true
	}
	return tooManyKeys(err)
}

// endedAfterKey is true if the server has closed the connection on a right key, as it does when PAM refuses the account.
func (l *login) endedAfterKey(err error) bool {
	return l.signed && !l.partial && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET))
}

// lastWords is the end of the banner, as an addition to a message. It has the text of /run/nologin.
func (l *login) lastWords() string {
	if line := lastLines(l.banner, 1); line != "" {
		return fmt.Sprintf(": %q", line)
	}
	return ""
}

// refused says why no key was accepted. A problem with the identity file of the
// inventory, or with an accepted key, matters more than the keys that were refused.
func (l *login) refused() error {
	what := "log in as " + l.hop.user
	if l.signing != nil {
		return fmt.Errorf("%s: %w", what, l.signing)
	}
	if takesNoKey := len(l.tried) == 0 && !slices.Contains(l.methods, "publickey"); l.partial || takesNoKey {
		if l.partial {
			what += ": the first factor is accepted"
		}
		if l.asksFor() == nil {
			return hint.Add(fmt.Errorf("%s: the host requires %s", what, strings.Join(l.methods, " or ")),
				"muster logs in if this does: "+l.hop.sshCommand())
		}
		return hint.Add(fmt.Errorf("%s: %w", what, l.asksFor()), l.hop.questionHint())
	}
	if len(l.problems) > 0 && (l.hop.identityGiven || len(l.tried) == 0) {
		return fmt.Errorf("%s: %w", what, l.problems[0])
	}
	cause := fmt.Errorf("%s: the host refuses all %d offered keys", what, len(l.tried))
	switch {
	case len(l.tried) == 0:
		cause = fmt.Errorf("%s: no SSH key was found", what)
	case len(l.tried) == 1:
		cause = fmt.Errorf("%s: the host refuses the offered key", what)
	}
	if l.asksFor() != nil {
		cause = fmt.Errorf("%w, and %w", cause, l.asksFor())
	}
	if len(l.problems) > 0 {
		cause = fmt.Errorf("%w; %v", cause, l.problems[0]) //nolint:errorlint // its hint is not the one to show
	}
	files := "your key"
	if len(l.files) > 0 {
		files = strings.Join(l.files, " or ")
	}
	fix := fmt.Sprintf("add the public key of %s to ~%s/.ssh/authorized_keys on the host, or set another user or identityFile", files, l.hop.user)
	if l.hop.bastion {
		fix += " for the bastion"
	}
	if l.asksFor() != nil {
		fix += "; to type the answer, run muster on a terminal"
	}
	return hint.Add(cause, fix)
}

// asksFor is nil if the server takes nothing that a person could type.
func (l *login) asksFor() error {
	if l.question == nil && slices.Contains(l.methods, "password") {
		return errors.New("the host asks for a password")
	}
	return l.question
}

func (l *login) isRefusal(err error) bool {
	if errors.Is(err, errHandshakeTimeout) {
		return false
	}
	return l.signing != nil || errors.Is(err, errQuestion) || tooManyKeys(err) || strings.Contains(err.Error(), "unable to authenticate")
}

// asObstacle adds to the explanation of a failure what ssh could do about its cause.
func (d *Dialer) asObstacle(l *login, cause, explained error) error {
	o, s := &obstacle{error: explained, seen: seen{HostKeyType: l.hostKeyType, HostKey: l.hostKey}}, l.hop.settings
	usable := func(method, keyword string) bool {
		preferred := s.get("preferredauthentications")
		return slices.Contains(l.methods, method) && !s.is(keyword, "no") && (preferred == "" || strings.Contains(preferred, method))
	}
	configured := func(method, keyword string) bool { return usable(method, keyword) && s.is(keyword, "yes") }
	switch {
	case l.isRefusal(cause):
		otherKeys := slices.Contains(l.methods, "publickey") && d.keys.hasForeign(l)
		o.forSSH = otherKeys || configured("gssapi-with-mic", "gssapiauthentication") || configured("hostbased", "hostbasedauthentication")
		o.asks = usable("password", "passwordauthentication") || l.question != nil && usable("keyboard-interactive", "kbdinteractiveauthentication")
		o.seen.keysRefused = len(l.tried) > 0 && !l.partial && !otherKeys && l.signing == nil
		o.seen.FileAccepted = l.partial && l.hop.identityGiven && len(l.tried) == 1 && len(l.files) == 1 && !otherKeys
	case errors.As(cause, new(*ssh.AlgorithmNegotiationError)), errors.Is(cause, errKnownByDSA), isForeignKey(cause):
		o.forSSH = true
	case errors.Is(cause, io.EOF), errors.Is(cause, syscall.ECONNRESET): // an open master outlasts a penalty
	default:
		return explained
	}
	if needsSSH := o.forSSH || o.asks && !o.seen.keysRefused; needsSSH && d.config.program == "" {
		o.error = hint.Add(explained, "install ssh (OpenSSH): muster needs it for passwords, codes, Kerberos, DSA, and hardware keys outside the agent")
	}
	return o
}
