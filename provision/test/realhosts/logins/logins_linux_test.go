package logins

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"

	"muster/kvserver/test/support/loopback"
	"muster/provision/remote"
)

const (
	password    = "PasswordAuthentication yes\n"
	kerberos    = "GSSAPIAuthentication yes\nGSSAPIStrictAcceptorCheck no\n"
	jump        = "ProxyJump gate\n"
	controlPath = "Host *\nControlPath @/master-%p\n"

	noKey      = ": >authorized; "
	dsaKeys    = "for k in dsa dsa2; do ssh-keygen -q -t dsa -N '' -f $k; done; "
	dsaHost    = dsaKeys + "cp dsa host; cp dsa.pub host.pub; "
	forgetHost = "sed -i /^host/d .ssh/known_hosts; "
	revokeHost = `printf '\100revoked * %s\n' "$(cat host.pub)" >>.ssh/known_hosts; `
	// certifyAll lets known_hosts trust the host and the machine of another site through one authority.
	certifyAll = forgetHost + `ssh-keygen -q -s gate -h -I machine -n host host.pub other.pub
printf '\100cert-authority * %s\n' "$(cat gate.pub)" >>.ssh/known_hosts`
	usualCall = "muster exec -- 'echo $((6*7))in $MACHINE'"
	onePath   = "ControlPath @/master\n"
	// longCommand is beyond the limit of Dropbear, and reads its input.
	longCommand = `"$(printf ': %09999d\n' 0); cat"`
)

func knownAs(key string) string {
	return forgetHost + `echo "host $(cat ` + key + `.pub)" >>.ssh/known_hosts`
}

func certifiedBy(ca string) string {
	return "ssh-keygen -q -s " + ca + ` -I me -n root user.pub; echo "cert-authority $(cat ` + ca + `.pub)" >authorized`
}

type login struct {
	name string
	// host, gate and client are settings of the two sshd and of ssh.
	host, gate, client string
	prepare            string
	pin                string // the file of the key
	master             string // the server to which the user has one
	// elsewhere is the settings of another machine, to which the user's master at the ControlPath of the host leads.
	elsewhere       string
	kdc, noTerminal bool
	dropbear        bool // is the server of the host
	// script replaces the usual call of muster, and has to print the same.
	script string
	answer string
	hosts  int

	refusal   string // empty if the login works
	warning   string // that is printed once
	questions int
	// connections to the host and keys that it refuses; 0 for any number
	connections, refusedKeys int
}

func (l login) setUp(t *testing.T) *site {
	s := newSite(t)
	s.sh(l.prepare)
	if l.kdc {
		s.kdc()
	}
	if l.dropbear {
		s.dropbear()
	} else {
		s.sshd("host", l.host)
	}
	if strings.Contains(l.client, "gate") {
		s.sshd("gate", l.gate)
	}
	s.configure(l.client)
	inventory, pin := "cluster: prod\ncontrollers:\n", ""
	if l.pin != "" {
		pin = fmt.Sprintf(", ssh: {hostKey: %q}", strings.Fields(s.sh("ssh-keygen -lf " + l.pin + ".pub"))[1])
	}
	for i := range max(1, l.hosts) {
		inventory += fmt.Sprintf("  - {address: host%d%s}\n", i, pin)
	}
	s.write("muster.yaml", inventory)
	return s
}

func (l login) run(s *site, script string) (string, int, error) {
	if l.noTerminal {
		out, err := s.command(script).CombinedOutput()
		return string(out), 0, err
	}
	return s.onTerminal(script, cmp.Or(l.answer, secret))
}

func TestSameLoginsAsSSH(t *testing.T) {
	const changed, notPinned = "host key has changed", "does not match the fingerprint"
	const revoked, misled = "host key is revoked by", "it leads to a machine with the host key"
	for _, l := range []login{
		{name: "key", connections: 1},
		{name: "refused key", prepare: noKey, refusal: "refuses the offered key", connections: 1, refusedKeys: 1},
		{name: "code on the host", host: secondFactor, questions: 1},
		{name: "code on the bastion", gate: secondFactor, client: jump, hosts: 3, questions: 1, connections: 3},
		{name: "code behind a bastion", host: secondFactor, client: jump, questions: 1},
		{name: "code on both", host: secondFactor, gate: secondFactor, client: jump, questions: 2},
		{name: "code in a ProxyCommand", gate: secondFactor, client: "ProxyCommand ssh -F @/.ssh/config -W %h:%p gate", hosts: 3, questions: 3},
		{name: "wrong code", gate: secondFactor, client: jump, hosts: 3, answer: "wrong", questions: 1, refusal: "Permission denied"},
		{name: "code without a terminal", host: secondFactor, noTerminal: true, refusal: `code ("Password:")`, connections: 1},
		{name: "code in BatchMode", host: secondFactor, client: "BatchMode yes", refusal: "without BatchMode"},
		{name: "password", host: password, prepare: noKey, questions: 1, refusedKeys: 1},
		{name: "password without a terminal", host: password, prepare: noKey, noTerminal: true, refusal: "asks for a password", connections: 1},
		{name: "master of the bastion", gate: secondFactor, client: jump + controlPath, master: "gate", noTerminal: true},
		{name: "master of the host", host: secondFactor, client: controlPath, master: "host0", pin: "host"},
		{name: "master of the host alone", gate: secondFactor, client: jump + "ControlPath @/master", master: "host0"},
		{name: "Kerberos", host: kerberos, client: "GSSAPIAuthentication yes", prepare: noKey, kdc: true, noTerminal: true, refusedKeys: 1},
		{name: "Kerberos behind a bastion", host: kerberos + "PubkeyAuthentication no", client: jump + "GSSAPIAuthentication yes", kdc: true},
		{name: "Kerberos without a ticket", host: kerberos, client: "GSSAPIAuthentication yes", prepare: noKey, refusal: "kinit", refusedKeys: 1},
		{name: "DSA host key", host: allowDSA, client: allowDSA, prepare: dsaHost + knownAs("dsa"), noTerminal: true},
		{name: "DSA host key, pinned", host: allowDSA, client: allowDSA, prepare: dsaHost, pin: "dsa"},
		{name: "DSA host key, not allowed", host: allowDSA, prepare: dsaHost + knownAs("dsa"), refusal: "ssh-dss"},
		{name: "only the DSA key is known", host: allowDSA + "HostKey @/dsa", client: allowDSA, prepare: dsaKeys + knownAs("dsa")},
		{name: "DSA CA", host: allowDSA, prepare: dsaKeys + certifiedBy("dsa")},
		{
			name: "DSA key in PEM", host: allowDSA, client: allowDSA,
			prepare: dsaKeys + "ssh-keygen -q -p -m PEM -N '' -f dsa; cp dsa user; cp dsa.pub user.pub; cp dsa.pub authorized",
		},
		{name: "certified DSA key", host: allowDSA, client: allowDSA, prepare: dsaKeys + "cp dsa user; cp dsa.pub user.pub; " + certifiedBy("other")},
		{name: "pin before known_hosts", host: secondFactor, prepare: knownAs("other"), pin: "host", questions: 1},
		{name: "changed key", prepare: knownAs("other"), refusal: changed, connections: 1},
		{name: "changed key before a code", host: secondFactor, prepare: knownAs("other"), refusal: changed, connections: 1},
		{name: "changed key behind a master", gate: secondFactor, client: jump, prepare: knownAs("other"), questions: 1, refusal: changed},
		{name: "unknown key before a code", host: secondFactor, prepare: forgetHost, refusal: "muster trust", connections: 1},
		{name: "changed DSA key", host: allowDSA, client: allowDSA, prepare: dsaHost + knownAs("dsa2"), refusal: changed},
		{name: "another key for a DSA host", client: allowDSA, prepare: dsaKeys + knownAs("dsa"), refusal: changed},
		{name: "unknown DSA key", host: allowDSA, client: allowDSA, prepare: dsaHost + forgetHost, refusal: "muster trust"},
		{name: "wrong pin with a master", host: secondFactor, client: controlPath, master: "host0", pin: "other", refusal: notPinned},
		{
			name: "wrong DSA pin", host: allowDSA, prepare: dsaHost + knownAs("dsa"), master: "host0", pin: "dsa2", refusal: notPinned,
			client: allowDSA + "StrictHostKeyChecking no\nKnownHostsCommand /bin/cat @/.ssh/known_hosts\n" + controlPath,
		},
		{name: "master, and only a pin", host: secondFactor, client: controlPath, master: "host0", pin: "host", script: forgetHost + usualCall},
		{name: "master without forwarding", host: secondFactor + "DisableForwarding yes", client: controlPath, master: "host0", pin: "host"},
		{
			name: "master with a DSA pin", host: allowDSA + secondFactor, client: allowDSA + controlPath, prepare: dsaHost + knownAs("dsa"),
			master: "host0", pin: "dsa",
		},
		{name: "master to another machine", host: secondFactor, client: onePath, elsewhere: "#", pin: "host", questions: 1, warning: misled},
		{
			name: "master to another machine, past a bastion", gate: secondFactor, client: jump + onePath, elsewhere: "DisableForwarding yes",
			pin: "host", questions: 1, warning: misled,
		},
		{
			name: "master to another machine of the authority", host: secondFactor + "HostCertificate @/host-cert.pub", client: onePath,
			prepare: certifyAll, elsewhere: "HostCertificate @/other-cert.pub", pin: "host", questions: 1, warning: misled,
		},
		{
			name: "master to another machine, without a terminal", host: secondFactor, client: onePath, elsewhere: "#", pin: "host",
			noTerminal: true, refusal: "asks for a password or a code", warning: misled,
		},
		{name: "revoked pin", prepare: revokeHost, pin: "host", refusal: revoked, connections: 1},
		{name: "pin in RevokedHostKeys", client: "RevokedHostKeys @/host.pub", pin: "host", refusal: revoked},
		{name: "revoked DSA pin", host: allowDSA, client: allowDSA, prepare: dsaHost + revokeHost, pin: "dsa", refusal: revoked},
		{
			name: "revoked pin with a master", gate: secondFactor, client: jump + onePath, master: "host0", pin: "host",
			script: revokeHost + usualCall, questions: 1, refusal: revoked,
		},
		{name: "changed key let through", client: "StrictHostKeyChecking no", prepare: knownAs("other"), warning: changed},
		{
			name: "changed key let through by ssh", host: allowDSA, client: allowDSA + "StrictHostKeyChecking no",
			prepare: dsaHost + knownAs("dsa2"), warning: changed,
		},
		{name: "code with input from a pipe", host: secondFactor, script: "echo 42in host | muster exec --stdin -- cat", questions: 1},
		{
			name: "code with the inventory as input", host: secondFactor, questions: 1,
			script: "muster -f - <muster.yaml" + strings.TrimPrefix(usualCall, "muster"),
		},
		{
			name: "binary output", prepare: "head -c 5000000 /dev/urandom >file",
			script: "muster exec --raw -- cat @/file >copy; cmp file copy; " + usualCall,
		},
		{name: "Dropbear", dropbear: true, pin: "host", script: "echo 42in host | muster exec --stdin -- " + longCommand},
		{name: "Dropbear with a changed key", dropbear: true, prepare: knownAs("other"), refusal: changed},
		{
			name: "master of Dropbear", dropbear: true, gate: secondFactor, client: jump + onePath, master: "host0", pin: "host",
			script: "echo 42in host | muster exec --stdin -- " + longCommand,
		},
	} {
		t.Run(l.name, func(t *testing.T) {
			s := l.setUp(t)
			if l.master != "" {
				defer s.sh(s.openMaster(l.master))
			}
			if l.elsewhere != "" {
				s.sshd("other", l.elsewhere)
				defer s.sh(s.openMaster(fmt.Sprint("-oProxyJump=none -oHostKeyAlias=other -oStrictHostKeyChecking=no -p ", s.port("other"), " host0")))
			}
			screen, questions, err := l.run(s, cmp.Or(l.script, usualCall))
			if l.warning != "" && strings.Count(strings.Join(strings.Fields(screen), " "), l.warning) != 1 {
				t.Errorf("want the warning %q once", l.warning)
			}
			if (err == nil) != (l.refusal == "") || !strings.Contains(screen, cmp.Or(l.refusal, "42in host")) || questions != l.questions {
				t.Errorf("muster: %v after %d questions, want %q after %d", err, questions, l.refusal, l.questions)
			}
			t.Log(screen)
			s.sh(nothingLeft)
			log := s.sh("cat host.log")
			for line, want := range map[string]int{"Connection from": l.connections, "Failed publickey": l.refusedKeys} {
				if want > 0 && strings.Count(log, line) != want {
					t.Errorf("want %q %d times:\n%s", line, want, log)
				}
			}
			asPinned := ""
			if l.pin != "" {
				s.sh(knownAs(l.pin))
				asPinned = "-S none -oStrictHostKeyChecking=yes"
			}
			if screen, _, err := l.run(s, "ssh -F .ssh/config "+asPinned+" host0 true"); (err == nil) != (l.refusal == "") {
				t.Errorf("ssh differs: %v\n%s", err, screen)
			}
		})
	}
}

// A server counts LoginGraceTime from the connection on.
func TestNoLoginWaitsBehindAQuestion(t *testing.T) {
	for server, l := range map[string]login{
		"host": {host: secondFactor},
		"gate": {gate: secondFactor, client: "ProxyCommand ssh -F @/.ssh/config -W %h:%p gate"},
	} {
		t.Run(server, func(t *testing.T) {
			s := l.setUp(t)
			asked := 0
			d, err := remote.NewDialer(remote.Options{SSHDir: s.expand("@/.ssh"), AgentSocket: "none", Prompt: func(string) ([]byte, error) {
				asked++
				waiting, _ := s.command("pgrep -cf '^[^ ]*ssh (-N .*@/|-F @/.ssh/config -W)'").Output()
				if n := strings.TrimSpace(string(waiting)); n != fmt.Sprint(asked) {
					t.Errorf("%s ssh run during question %d", n, asked)
				}
				return []byte(secret), nil
			}})
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			var all sync.WaitGroup
			for i := range 3 {
				all.Go(func() {
					h, err := d.Dial(t.Context(), remote.Target{Name: "host", Address: "host0", User: []string{"root", "admin", "operator"}[i]})
					if err != nil {
						t.Error(err)
						return
					}
					t.Cleanup(func() { h.Close() })
				})
			}
			if all.Wait(); asked != 3 {
				t.Errorf("%d questions, want 3", asked)
			}
		})
	}
}

// An account is locked after a few wrong passwords.
func TestWrongPasswordOfAProgramIsTriedOnce(t *testing.T) {
	s := login{host: password + "KbdInteractiveAuthentication yes", client: "NumberOfPasswordPrompts 3", prepare: noKey}.setUp(t)
	s.write("ask", "#!/bin/sh\necho wrong")
	out := s.sh("chmod +x ask; ! SSH_ASKPASS=@/ask SSH_ASKPASS_REQUIRE=force muster exec -- true")
	if n := s.sh("grep -cE 'Failed (password|keyboard-interactive)' host.log"); n != "1" || !strings.Contains(out, "refuses the password") {
		t.Errorf("%s attempts, want 1:\n%s", n, out)
	}
}

func TestWaitForANewMachine(t *testing.T) {
	const nologin = `mv pam/sshd pam/usual; { echo "account required pam_nologin.so file=@/nologin"; cat pam/usual; } >pam/sshd
echo 'System is booting up.' >nologin`
	for _, c := range []struct{ name, client, flags, prepare, cause string }{
		{name: "timeout", flags: "--connect-timeout 2m", cause: "no SSH server listens yet"},
		{name: "attempts", client: "ConnectionAttempts 120", cause: "no SSH server listens yet"},
		{name: "nologin", client: "User guest", flags: "--connect-timeout 2m", prepare: nologin, cause: "System is booting up."},
		{name: "late key", flags: "--connect-timeout 2m", prepare: "mv authorized later; : >authorized", cause: "does not accept the key yet"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t)
			s.configure(c.client)
			s.write("muster.yaml", "cluster: prod\ncontrollers: [host0]\n")
			if c.prepare != "" {
				s.sh(c.prepare + "; chmod 755 @; chmod 644 authorized")
				s.sshd("host", "")
			}
			if out := s.sh("! muster status " + c.flags); strings.Contains(out, "waiting up to") {
				t.Errorf("status waits:\n%s", out)
			}
			muster := s.background("exec muster exec --as-login " + c.flags + " -- true >out 2>&1")
			s.await("grep 'waiting up to.*" + c.cause + "' out")
			if s.sh("rm -f nologin; [ ! -e later ] || cat later >authorized"); c.prepare == "" {
				s.sshd("host", "")
			}
			if err := muster.Wait(); err != nil {
				t.Errorf("%v\n%s", err, s.sh("cat out"))
			}
		})
	}
}

func TestRawOutputIsWholeOrFails(t *testing.T) {
	s := login{hosts: 2}.setUp(t)
	s.sh(`printf '\033[2J\r\n\0\302\233' >file; muster exec --raw -- cat @/file >copy; cat file file | cmp - copy`)
	s.sh("! muster exec --raw -- head -c 5000000 /dev/zero >copy")
	s.sh("! muster exec --raw controller-0 -- cat @/file >/dev/full")
	const show = "muster exec --raw controller-0 -- cat @/file"
	if screen, _, err := s.onTerminal(show, ""); err != nil || !strings.Contains(screen, `\u001b[2J`) {
		t.Errorf("on a terminal: %q, %v", screen, err)
	}
}

func TestTrustThroughOpenSSH(t *testing.T) {
	l := login{host: allowDSA, gate: secondFactor, client: jump + allowDSA, prepare: dsaHost + forgetHost}
	s := l.setUp(t)
	for _, command := range []string{"muster trust --yes", "muster exec -- true"} {
		if screen, questions, err := l.run(s, command); err != nil || questions != 1 {
			t.Fatalf("%s: %v after %d questions\n%s", command, err, questions, screen)
		}
	}
}

// sshd penalizes each failed login of the own client.
func TestNextCommandGoesStraightToSSH(t *testing.T) {
	s := login{host: kerberos, client: "GSSAPIAuthentication yes", prepare: noKey, kdc: true}.setUp(t)
	s.sh("muster exec -- true; muster exec -- true")
	if n := s.sh("grep -c 'Connection from' host.log"); n != "3" {
		t.Errorf("%s connections, want 3", n)
	}
	s.sh(knownAs("other") + "; muster exec -- true 2>&1 | grep 'host key has changed'")
}

func TestBastionGetsTheKeyOfTheInventory(t *testing.T) {
	l := login{gate: secondFactor, client: "# gate", prepare: `mv user './-o %d x'; rm user.pub`}
	s := l.setUp(t)
	s.sh(`echo 'ssh: {identityFile: "-o %d x", bastion: {address: gate}}' >>muster.yaml`)
	if screen, _, err := l.run(s, "muster exec -- true"); err != nil {
		t.Errorf("%v\n%s", err, screen)
	}
}

func TestKilledMusterLeavesNoMaster(t *testing.T) {
	s := login{host: secondFactor}.setUp(t)
	s.write("ask", "#!/bin/sh\necho "+secret)
	muster := s.background("chmod +x ask; SSH_ASKPASS=@/ask SSH_ASKPASS_REQUIRE=force exec muster exec -- 'touch @/begun; while echo; do sleep 1; done'")
	s.await("test -e begun")
	if s.command(nothingLeft).Run() == nil {
		t.Fatal("no master runs")
	}
	muster.Process.Kill()
	s.await(nothingLeft)
}

// A refused session or forward must not end a master, which it does once a client in proxy mode leaves.
func TestWorkThroughAMaster(t *testing.T) {
	for way, logins := range map[string]int{"OpenSSH": 1, "your open OpenSSH master": 0} {
		for _, sessions := range []int{1, 10} {
			t.Run(fmt.Sprint(way, sessions), func(t *testing.T) {
				s := login{host: secondFactor + fmt.Sprint("MaxSessions ", sessions), client: controlPath}.setUp(t)
				if logins == 0 {
					defer s.sh(s.openMaster("host0"))
				}
				var masters remote.Masters
				defer masters.Close()
				asked := 0
				for range 2 {
					d, err := remote.NewDialer(remote.Options{
						SSHDir: s.expand("@/.ssh"), AgentSocket: "none", Masters: &masters,
						Prompt: func(string) ([]byte, error) { asked++; return []byte(secret), nil },
					})
					if err != nil {
						t.Fatal(err)
					}
					s.work(d, way)
					d.Close()
				}
				if sessions > 1 && asked != logins {
					t.Errorf("%d questions, want %d", asked, logins)
				}
			})
		}
	}
}

func (s *site) work(d *remote.Dialer, way string) {
	ctx := s.Context()
	h, err := d.Dial(ctx, remote.Target{Name: "host", Address: "host0"})
	if err != nil || h.Way() != way {
		s.Fatalf("no login by %s: %v", way, err)
	}
	defer s.await("flock -n lock true") // a lock ends with its Host, although the master lasts
	defer h.Close()
	if _, err := h.Start(remote.Command{Script: "flock lock cat"}); err != nil {
		s.Fatal(err)
	}
	s.await("! flock -n lock true")
	h.Slow() // its usual request would end the connection
	data := make([]byte, 3<<20)
	rand.Read(data)
	if got, err := h.Run(ctx, remote.Command{Script: "cat", Stdin: bytes.NewReader(data)}); err != nil || got.Stdout != string(data) {
		s.Errorf("%d bytes came back: %v", len(got.Stdout), err)
	}
	var failed *remote.CommandError
	_, err = h.Run(ctx, remote.Command{Script: "echo no >&2; exit 7", Stdin: bytes.NewReader(data)})
	if !errors.As(err, &failed) || failed.ExitStatus != 7 || failed.Stderr != "no\n" {
		s.Errorf("a failing command: %v", err)
	}
	if _, err := h.DialContext(ctx, "tcp", loopback.Address(s)); !strings.Contains(fmt.Sprint(err), "Connection refused") {
		s.Errorf("a closed port: %v", err)
	}
	conn, err := h.DialContext(ctx, "tcp", fmt.Sprint(loopback.Host(), ":", s.port("host")))
	if err != nil {
		s.Fatal(err)
	}
	if greeting, err := io.ReadAll(io.LimitReader(conn, 4)); string(greeting) != "SSH-" {
		s.Errorf("a forward: %q, %v", greeting, err)
	}
}
