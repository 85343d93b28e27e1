package remote

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"

	"muster/provision/hint"
	"muster/provision/remote/internal/openssh"
	"muster/templates/shellword"
)

// deniedError is a login of ssh that has failed after the host key was verified.
type deniedError struct{ error }

func (e *deniedError) Unwrap() error { return e.error }

// startMaster lets ssh log in. More are options that take precedence.
func (d *Dialer) startMaster(ctx context.Context, via *ssh.Client, h hop, o *obstacle, more ...string) (*openssh.Master, error) {
	files, remove, err := d.config.fileArguments("")
	if err != nil {
		return nil, err
	}
	defer remove()
	dialog := &sshDialog{check: hostKeyCheck{hop: h, dial: d}, prompt: d.prompter(ctx, h)}
	if h.trust.fingerprint != "" {
		dialog.known = dialog.check.known(ctx, dialog.check.name(), "ORDER", nil)
	}
	if dialog.prompt != nil {
		endTurn, err := d.masters.masterTurn.take(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: connect: %w", h.title(), err)
		}
		defer endTurn()
	}
	l := openssh.Login{
		Program: d.config.program, Destination: h.destination, Ask: dialog.answer, Timeout: d.opts.ConnectTimeout + d.opts.HandshakeTimeout,
		Options: slices.Concat(more, files, d.sshOptions(h, o.seen), trustOptions(h, o.seen)),
	}
	if h.identityGiven || h.identityLent || d.config.home != d.config.passwdHome { // otherwise ssh finds the same files
		l.IdentityFiles = slices.DeleteFunc(slices.Clone(h.identityFiles), func(file string) bool { return !exists(file) })
	}
	if via != nil || h.tunnel != nil || h.proxyCommand != "" && !h.passesDescriptor() {
		l.Transport, err = d.dialHop(ctx, via, h)
		if err != nil {
			return nil, d.loginError(ctx, &login{hop: h}, err)
		}
	}
	master, err := openssh.Start(ctx, l)
	if err != nil {
		return nil, dialog.explain(o, err)
	}
	dialog.noticeChangedKey(master.Printed())
	if err := dialog.requirePin(); err != nil {
		master.Close()
		return nil, err
	}
	return master, nil
}

// sshOptions passes text of the inventory only as the value of a flag, which ssh does not parse as configuration.
func (d *Dialer) sshOptions(h hop, s seen) []string {
	options := []string{
		"-l", h.user, "-p", strconv.Itoa(h.port), "-oClearAllForwardings=yes", "-oForwardAgent=no", "-oForwardX11=no", "-oTunnel=no",
		"-oPermitLocalCommand=no", "-oIdentityAgent=" + configPaths(cmp.Or(h.agent, "none")),
		fmt.Sprint("-oServerAliveInterval=", math.Ceil(d.opts.KeepAlive.Seconds())), "-oServerAliveCountMax=3",
	}
	if !h.jumped && h.proxyCommand == "" {
		options = append(options, fmt.Sprint("-oConnectTimeout=", math.Ceil(d.opts.ConnectTimeout.Seconds())))
	}
	if ciphers := h.settings.get("ciphers"); strings.HasPrefix(ciphers, "chacha20") && strings.Contains(ciphers, ssh.CipherAES256GCM) {
		options = append(options, "-c", ssh.CipherAES256GCM+","+ciphers) // processors accelerate it, which shortens uploads
	}
	if askpassProgram() != "" { // it would give the same answer again, and an account is locked after a few
		options = append(options, "-oNumberOfPasswordPrompts=1")
	}
	if s.keysRefused {
		options = append(options, "-oPubkeyAuthentication=no")
	}
	if s.FileAccepted { // the keys of the agent would come first, and might exceed MaxAuthTries
		options = append(options, "-oIdentitiesOnly=yes")
	}
	return append(options, h.settings.override("ForkAfterAuthentication=no", "RemoteCommand=none", "StdinNull=no")...)
}

// trustOptions let ssh trust what the own client trusts, and nothing else. With a pin it knows no key, and so has to ask.
func trustOptions(h hop, s seen) []string {
	t := h.trust
	options := []string{"-oVerifyHostKeyDNS=no", "-oUpdateHostKeys=no", "-oVisualHostKey=no", "-oFingerprintHash=sha256"}
	options = append(options, h.settings.override("GSSAPIKeyExchange=no")...)
	if t.fingerprint != "" {
		t = trust{}
		options = append(options, "-oNoHostAuthenticationForLocalhost=no", "-oCheckHostIP=no")
		options = append(options, h.settings.override("KnownHostsCommand=none")...)
		for _, f := range families {
			if f.keyType == s.HostKeyType {
				configured := slices.DeleteFunc(slices.Clone(h.trust.algorithms), func(a string) bool { return plainType(a) != f.keyType })
				options = append(options, "-oHostKeyAlgorithms="+strings.Join(slices.Concat(f.algorithms, configured), ","))
			}
		}
	}
	return append(options, "-oStrictHostKeyChecking="+cmp.Or(t.policy, "ask"),
		"-oUserKnownHostsFile="+cmp.Or(configPaths(t.userFiles...), os.DevNull),
		"-oGlobalKnownHostsFile="+cmp.Or(configPaths(t.globalFiles...), os.DevNull))
}

// override returns the options whose keywords this version of ssh has printed. It would refuse others.
func (s settings) override(options ...string) (known []string) {
	for _, option := range options {
		if keyword, _, _ := strings.Cut(option, "="); s.get(strings.ToLower(keyword)) != "" {
			known = append(known, "-o"+option)
		}
	}
	return known
}

func configPaths(paths ...string) string {
	var words []string
	for _, path := range paths {
		words = append(words, `"`+strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%").Replace(path)+`"`)
	}
	return strings.Join(words, " ")
}

// askpassProgram returns the SSH_ASKPASS program that answers prompts, or "" if none is to be used.
func askpassProgram() string {
	if os.Getenv("SSH_ASKPASS_REQUIRE") != "force" {
		return ""
	}
	return os.Getenv("SSH_ASKPASS")
}

// prompter returns the Prompt that answers the questions of ssh, one at a time, or nil.
func (d *Dialer) prompter(ctx context.Context, h hop) Prompt {
	prompt := d.opts.Prompt
	if program := askpassProgram(); program != "" {
		prompt = func(question string) ([]byte, error) {
			out, err := exec.CommandContext(ctx, program, question+": ").Output()
			if err != nil {
				return nil, fmt.Errorf("run %s of SSH_ASKPASS: %w", program, err)
			}
			line, _, _ := bytes.Cut(out, []byte("\n"))
			return line, nil
		}
	}
	if prompt == nil || h.settings.is("batchmode", "yes") {
		return nil
	}
	return func(question string) ([]byte, error) {
		d.keys.asking.Add(1)
		defer d.keys.asking.Add(-1)
		d.masters.asking.Lock()
		defer d.masters.asking.Unlock()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return prompt(question)
	}
}

// sshDialog answers the questions of one ssh.
type sshDialog struct {
	check   hostKeyCheck
	prompt  Prompt
	known   []knownKey // only with a pin, for its revoked keys
	pinSeen bool
	asked   bool
	// lastPassword is the hash of the last answer, if that was a password.
	lastPassword [sha256.Size]byte
}

var errSamePassword = errors.New("the host refuses the password")

var (
	unknownKeyQuestion = regexp.MustCompile(`(?sm)\AThe authenticity of host .*?^(\S+) key fingerprint is:? (SHA256:[A-Za-z0-9+/]{43})`)
	changedKeyWarning  = regexp.MustCompile(`The fingerprint for the (\S+) key sent by the remote host is\s+(SHA256:[A-Za-z0-9+/]{43})`)
)

// shownKey is a host key as ssh prints it.
func shownKey(match []string) presented {
	types := map[string]string{"DSA": dsaAlgorithm, "RSA": ssh.KeyAlgoRSA, "ED25519": ssh.KeyAlgoED25519}
	return presented{cmp.Or(types[match[1]], strings.ToLower(match[1])), match[2]}
}

func (s *sshDialog) answer(q openssh.Question, printed string) ([]byte, error) {
	h := s.check.hop
	s.noticeChangedKey(printed)
	if match := unknownKeyQuestion.FindStringSubmatch(q.Text); match != nil {
		return []byte("yes"), s.verify(shownKey(match), q.Text)
	}
	if strings.Contains(q.Text, "continue connecting") {
		return nil, s.mistrust(q.Text)
	}
	if err := s.requirePin(); err != nil {
		return nil, err
	}
	if q.Notice {
		s.check.dial.opts.Log.Warn(h.name + ": " + q.Text)
		return nil, nil
	}
	s.asked = true
	if s.prompt == nil {
		return nil, hint.Add(fmt.Errorf("ssh asks %q, and there is no terminal to answer it", q.Text), h.questionHint())
	}
	if !strings.Contains(q.Text, "@"+h.name) {
		q.Text = h.name + ": " + q.Text
	}
	answer, err := s.prompt(strings.TrimSpace(printed + "\n" + q.Text))
	if err != nil {
		return nil, err
	}
	return answer, s.checkPassword(q.Text, answer)
}

// verify judges a host key that ssh does not know.
func (s *sshDialog) verify(key presented, question string) error {
	pin := s.check.hop.trust.fingerprint
	revoked := slices.IndexFunc(s.known, func(k knownKey) bool { return k.marker == "@revoked" && ssh.FingerprintSHA256(k.key) == pin })
	switch {
	case key.fingerprint == pin && revoked >= 0:
		return s.check.revokedBy(key, s.known[revoked].place)
	case key.fingerprint == pin:
		s.pinSeen = true
		return nil
	case pin != "":
		return s.check.notPinned(key)
	case strings.Contains(question, "keys of different type"):
		return s.check.changed(key, "a key of another type")
	}
	return s.check.unknown(key)
}

// checkPassword keeps ssh from sending an empty password, or one that the host has just refused. Each would count as a failed login.
func (s *sshDialog) checkPassword(question string, answer []byte) error {
	previous := s.lastPassword
	s.lastPassword = [sha256.Size]byte{}
	if !strings.HasSuffix(strings.ToLower(question), "password") {
		return nil
	}
	s.lastPassword = sha256.Sum256(answer)
	// PAM may want the same password for two modules. ssh's own question follows only on a refusal.
	ofSSH := strings.HasSuffix(question, "'s password")
	switch {
	case len(answer) == 0:
		return errors.New("no password was given")
	case ofSSH && s.lastPassword == previous:
		return errSamePassword
	}
	return nil
}

// noticeChangedKey passes on the warning of an ssh that goes on in spite of it.
func (s *sshDialog) noticeChangedKey(printed string) {
	if match := changedKeyWarning.FindStringSubmatch(printed); match != nil {
		s.check.warnChanged(match[2])
	}
}

// requirePin does not rely on the options, in case a later ssh has another source of trust.
func (s *sshDialog) requirePin() error {
	if s.check.hop.trust.fingerprint != "" && !s.pinSeen {
		return s.mistrust("it has not shown the key for a comparison with hostKey")
	}
	return nil
}

func (s *sshDialog) mistrust(said string) error {
	return s.check.refuse(presented{}, "ssh has not verified the host key: "+strings.ReplaceAll(lastLines(said, 4), "\n", "; "),
		"see what this says about the key: "+s.check.hop.sshCommand())
}

func (s *sshDialog) explain(o *obstacle, err error) error {
	if errors.Is(err, ErrHostKey) {
		return err
	}
	h, printed := s.check.hop, ""
	if exit := new(openssh.ExitError); errors.As(err, &exit) {
		printed = exit.Printed
	}
	if strings.HasSuffix(printed, "Host key verification failed.") {
		if match := changedKeyWarning.FindStringSubmatch(printed); match != nil {
			return s.check.changed(shownKey(match), "another one")
		}
		return s.mistrust(printed)
	}
	denied := strings.Contains(printed, "Permission denied (") || tooManyKeys(err)
	fix := cmp.Or(hint.Of(err), "muster logs in if this does: "+h.sshCommand())
	if s.asked || errors.Is(o, errRecent) || errors.As(o, new(*ssh.AlgorithmNegotiationError)) {
		err = fmt.Errorf("%s: log in as %s: %w", h.title(), h.user, err)
	} else {
		if denied && o.seen.HostKeyType != "" {
			fix = cmp.Or(hint.Of(o), fix)
		}
		err = fmt.Errorf("%s; %w", o.Error(), err)
	}
	if strings.HasSuffix(printed, "Their offer: "+dsaAlgorithm) {
		fix = "the host has only a DSA key: run ssh-keygen -A there, or set HostKeyAlgorithms +ssh-dss in ~/.ssh/config (before OpenSSH 10)"
	}
	if strings.Contains(printed, "gssapi-with-mic") && h.settings.is("gssapiauthentication", "yes") {
		fix += "; for Kerberos, run kinit"
	}
	if denied || s.asked {
		return &deniedError{hint.Add(err, fix)}
	}
	return hint.Add(err, fix)
}

// sshCommand is the login to a hop, for a person.
func (h hop) sshCommand() string {
	command := "ssh"
	if h.jumps != "" {
		command += " -J " + shellword.Quote(h.jumps)
	}
	if h.identityGiven {
		command += " -i " + shellword.Quote(h.identityFiles[0])
	}
	if h.port != defaultPort {
		command += " -p " + strconv.Itoa(h.port)
	}
	return command + " " + shellword.Quote(h.user+"@"+h.destination) + " true"
}

func (h hop) questionHint() string {
	fix := "run muster on a terminal"
	if h.settings.is("batchmode", "yes") {
		fix += " without BatchMode"
	}
	fix += " (a script can set SSH_ASKPASS and SSH_ASKPASS_REQUIRE=force)"
	if h.trust.fingerprint != "" && exists(h.controlPath()) {
		return fix + "; it uses your open ssh master only if the machine behind it shows the key of hostKey"
	}
	return fix + ", or set ControlMaster, ControlPath and ControlPersist in ~/.ssh/config and log in first: " + h.sshCommand()
}
