package logins

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/kvserver/test/support/loopback"
	"muster/provision/test/support/testenv"
)

const (
	secondFactor = "KbdInteractiveAuthentication yes\nAuthenticationMethods publickey,keyboard-interactive\n"
	allowDSA     = "HostKeyAlgorithms +ssh-dss\nPubkeyAcceptedAlgorithms +ssh-dss*\nCASignatureAlgorithms +ssh-dss\n"
	patience     = 2 * time.Minute
)

// secret is the password of root on servers that every local user can reach. It must be on no command line.
var secret = rand.Text()

// site is a workstation with its servers. In scripts and configurations, @ stands for its directory,
// and LOOPBACK for the address of the servers.
type site struct {
	*testing.T
	dir, muster string
	ports       map[string]int
}

func newSite(t *testing.T) *site {
	muster := testenv.Program(t, "muster")
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	t.Parallel()
	dir, err := os.MkdirTemp("/tmp", "logins") // short enough for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &site{T: t, dir: dir, muster: muster, ports: map[string]int{}}
	s.write("pam/sshd", "auth required pam_unix.so nodelay\naccount required pam_permit.so\nsession required pam_permit.so\n")
	s.write("secret", secret)
	s.sh(`mkdir .ssh tmp; for k in user other host gate; do ssh-keygen -q -t ed25519 -N '' -f $k; done; cp user.pub authorized
hash=$(openssl passwd -6 -in secret); for name in root admin operator; do echo "$name:$hash:0:0::@:/bin/sh"; done >passwd
printf 'guest:*:1000:1000::/:/bin/sh\nsshd:*:99:65534::/run/sshd:/bin/false\n' >>passwd
for k in host gate; do echo "$k $(cat $k.pub)"; done >.ssh/known_hosts`)
	return s
}

func (s *site) expand(text string) string {
	return strings.NewReplacer("@", s.dir, "LOOPBACK", loopback.Host()).Replace(text)
}

func (s *site) write(name, text string) {
	file := filepath.Join(s.dir, name)
	os.MkdirAll(filepath.Dir(file), 0o700)
	if err := os.WriteFile(file, []byte(s.expand(text)), 0o600); err != nil {
		s.Fatal(err)
	}
}

func (s *site) command(script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	s.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "sh", "-ec", s.expand(script))
	cmd.Dir, cmd.SysProcAttr, cmd.WaitDelay = s.dir, &syscall.SysProcAttr{Setsid: true}, time.Second
	cmd.Env = strings.Fields(s.expand("HOME=@ TMPDIR=@/tmp KRB5_CONFIG=@/krb5.conf KRB5_KDC_PROFILE=@/krb5.conf " +
		"KRB5CCNAME=@/tickets KRB5_KTNAME=@/keytab KRB5RCACHEDIR=@ NO_COLOR=1"))
	cmd.Env = append(cmd.Env, "PATH="+filepath.Dir(s.muster)+":"+os.Getenv("PATH")+":/usr/sbin")
	return cmd
}

func (s *site) sh(script string) string {
	s.Helper()
	out, err := s.command(script).CombinedOutput()
	if strings.Contains(string(out), "unknown key type dsa") {
		s.Skip("this OpenSSH has no DSA")
	}
	if err != nil {
		s.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (s *site) background(script string) *exec.Cmd {
	cmd := s.command(script)
	if err := cmd.Start(); err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	return cmd
}

func (s *site) await(script string) {
	s.Helper()
	for deadline := time.Now().Add(patience); s.command(script).Run() != nil; <-time.After(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatalf("never true: %s", script)
		}
	}
}

func (s *site) port(name string) int {
	if s.ports[name] == 0 {
		s.ports[name] = int(netip.MustParseAddrPort(loopback.Address(s)).Port())
	}
	return s.ports[name]
}

// sshd starts the server host, gate or other.
func (s *site) sshd(name, settings string) {
	s.write(name+".conf", settings+fmt.Sprintf(`
ListenAddress LOOPBACK:%d
HostKey @/%s
SetEnv MACHINE=%[2]s
AuthorizedKeysFile @/authorized
PidFile none
StrictModes no
UsePAM yes
PermitRootLogin yes
PasswordAuthentication no
KbdInteractiveAuthentication no
LogLevel VERBOSE
`, s.port(name), name))
	s.sh(fmt.Sprintf("if sshd -G -f %s.conf | grep -q persourcepenalties; then echo PerSourcePenalties no >>%[1]s.conf; fi", name))
	s.background(fmt.Sprintf(`exec unshare -m sh -ec 'mount --bind passwd /etc/passwd; mount --bind pam /etc/pam.d
mount -t tmpfs -o mode=755 tmpfs /run; mkdir /run/sshd; exec "$(command -v sshd)" -D -f @/%s.conf -E @/%[1]s.log'`, name))
	s.await("grep -q listening " + name + ".log")
}

// dropbear starts Dropbear as the server host.
func (s *site) dropbear() {
	testenv.Need(s, "dropbearconvert")
	s.sh("dropbearconvert openssh dropbear host host.dropbear; cp authorized .ssh/authorized_keys")
	s.background(fmt.Sprintf(`exec unshare -m sh -ec 'mount --bind passwd /etc/passwd
exec dropbear -F -E -r host.dropbear -P @/host.pid -p LOOPBACK:%d 2>host.log'`, s.port("host")))
	s.await("grep -q 'Not backgrounding' host.log")
}

// configure writes the SSH configuration. The names host* lead to one server.
func (s *site) configure(settings string) {
	s.write(".ssh/config", fmt.Sprintf(`Host host*
%s
Host host*
Port %d
HostKeyAlias host
Host gate
Port %d
HostKeyAlias gate
Host *
HostName LOOPBACK
User root
IdentityFile @/user
UserKnownHostsFile @/.ssh/known_hosts
StrictHostKeyChecking yes
UpdateHostKeys no
NumberOfPasswordPrompts 1
GSSAPIAuthentication no
`, settings, s.port("host"), s.port("gate")))
}

func (s *site) kdc() {
	s.write("krb5.conf", fmt.Sprintf(`[libdefaults]
default_realm = TEST
dns_lookup_kdc = false
dns_lookup_realm = false
dns_canonicalize_hostname = false
rdns = false
[realms]
TEST = {
kdc = LOOPBACK:%d
kdc_listen = LOOPBACK:%[1]d
kdc_tcp_listen = LOOPBACK:%[1]d
database_name = @/principals
key_stash_file = @/stash
}
`, s.port("kdc")))
	testenv.Need(s, "kinit")
	s.sh(`kdb5_util create -s -P master
for p in root host/LOOPBACK; do kadmin.local addprinc -randkey $p; kadmin.local ktadd -k keytab $p; done`)
	s.background("exec krb5kdc -n")
	s.await("kinit -k -t keytab root")
}

// onTerminal runs a command, and types the answer at each question.
func (s *site) onTerminal(script, answer string) (screen string, questions int, err error) {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		s.Fatal(err)
	}
	defer terminal.Close()
	unix.IoctlSetPointerInt(int(terminal.Fd()), unix.TIOCSPTLCK, 0)
	number, _ := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPTN)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		s.Fatal(err)
	}
	cmd := s.command(script)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr.Setctty = tty, tty, tty, true
	if err := cmd.Start(); err != nil {
		s.Fatal(err)
	}
	tty.Close()
	for buffer := make([]byte, 4096); ; {
		n, err := terminal.Read(buffer)
		if err != nil {
			return screen, questions, cmd.Wait()
		}
		screen += string(buffer[:n])
		if strings.Count(screen, "assword: ") > questions {
			s.await(fmt.Sprintf("stty -a -F %s | grep -qw -e -echo", tty.Name()))
			unread, _ := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCINQ)
			if questions++; unread > 0 || !strings.HasSuffix(screen, "assword: ") || strings.Count(screen, "assword: ") > questions {
				s.Errorf("output follows an open question: %q", screen)
			}
			fmt.Fprintln(terminal, answer)
		}
	}
}

// nothingLeft is true if no master of muster has left a process or a file.
const nothingLeft = `! pgrep -f '@/tmp/[m]uster-ssh' && [ -z "$(ls tmp)" ]`

// openMaster logs in as a user does before muster runs, and returns the script that checks that master.
func (s *site) openMaster(name string) string {
	s.write("ask", "#!/bin/sh\necho "+secret)
	s.background("chmod +x ask; SSH_ASKPASS=@/ask SSH_ASKPASS_REQUIRE=force exec ssh -F .ssh/config -MN " + name)
	check := "ssh -F .ssh/config -O check " + name
	s.await(check)
	return check
}
