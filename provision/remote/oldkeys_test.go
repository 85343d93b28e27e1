package remote

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"muster/provision/test/support/testenv"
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
