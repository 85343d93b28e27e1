package remote

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"muster/pki/userkey"
	"muster/provision/internal/test/testenv"
)

func keygen(t *testing.T, args ...string) {
	t.Helper()
	out, err := exec.Command(testenv.Need(t, "ssh-keygen"), args...).CombinedOutput()
	if strings.Contains(string(out), "unknown key type") {
		t.Skipf("this OpenSSH is too new: %s", out)
	}
	if err != nil {
		t.Fatalf("ssh-keygen %s: %v\n%s", args, err, out)
	}
}

func TestLoginWithDSA(t *testing.T) {
	c := &randomConfig{t: t, dir: t.TempDir(), alias: "127.0.0.1"}
	keygen(t, "-t", "dsa", "-m", "PEM", "-N", "", "-f", c.path("key"))
	c.lab = newSSHLab(t, "-o", "PubkeyAcceptedKeyTypes=+ssh-dss", "-o", "AuthorizedKeysFile="+c.path("key.pub"))
	c.target = Target{Name: "controller-0", Address: c.alias}
	c.write("known_hosts", "")
	c.write("config", fmt.Sprintf("Port %d\nUser %s\nNoHostAuthenticationForLocalhost yes\nIdentityFile %s\n", c.lab.host.port, c.lab.user, c.path("key")))
	if got, err := c.muster(); got.login == "" {
		t.Errorf("no login: %s", err)
	}

	keygen(t, "-p", "-m", "PEM", "-N", "secret", "-f", c.path("key"))
	text, err := os.ReadFile(c.path("key"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := userkey.DecryptSSH(text, []byte("wrong")); err == nil {
		t.Error("a wrong passphrase opens the key")
	}
	id := newKeyring(Options{Prompt: func(string) ([]byte, error) { return []byte("secret"), nil }}).read(c.path("key"))
	if key, err := id.unlock(); err != nil || !sameKey(key.PublicKey(), id.public) {
		t.Errorf("the decrypted key is not the one of key.pub: %v", err)
	}
}

// hostCertificate lets ssh-keygen sign a key with a new authority. x/crypto signs no certificate without names.
func hostCertificate(t *testing.T, key ssh.PublicKey, options ...string) *ssh.Certificate {
	t.Helper()
	dir := t.TempDir()
	ca, public := filepath.Join(dir, "ca"), filepath.Join(dir, "host.pub")
	if err := os.WriteFile(public, ssh.MarshalAuthorizedKey(key), 0o600); err != nil {
		t.Fatal(err)
	}
	keygen(t, "-t", "ed25519", "-N", "", "-f", ca)
	keygen(t, append(options, "-s", ca, "-h", "-I", "test", public)...)
	return readPublic(filepath.Join(dir, "host-cert.pub")).(*ssh.Certificate)
}

func TestCertificateWithoutNames(t *testing.T) {
	key, _ := ed25519Key(t)
	other, _ := ed25519Key(t)
	forged := hostCertificate(t, key.PublicKey())
	if err := validFor(forged, "any"); err != nil {
		t.Errorf("a sound certificate: %v", err)
	}
	forged.Key = other.PublicKey()
	stripped := hostCertificate(t, key.PublicKey(), "-n", "another")
	stripped.ValidPrincipals = nil
	for name, cert := range map[string]*ssh.Certificate{
		"another key":   forged,
		"names removed": stripped,
		"expired":       hostCertificate(t, key.PublicKey(), "-V", "-2d:-1d"),
		"not yet valid": hostCertificate(t, key.PublicKey(), "-V", "+1d:+2d"),
	} {
		if validFor(cert, "any") == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
