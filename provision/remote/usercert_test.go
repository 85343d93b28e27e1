package remote

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
)

// Random configurations rarely have a valid certificate together with its key. This
// test compares muster with ssh for each place of the two. The host accepts no plain key.
func TestCertificatesSameAsSSH(t *testing.T) {
	lab := newSSHLab(t)
	key := lab.keys[3] // ECDSA, which ssh also reads as PKCS#8
	cert := &ssh.Certificate{Key: signer(t, key).PublicKey(), CertType: ssh.UserCert, ValidPrincipals: []string{lab.user}, ValidBefore: ssh.CertTimeInfinity}
	if err := cert.SignCert(rand.Reader, lab.authority); err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	pkcs8, public := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), string(ssh.MarshalAuthorizedKey(cert.Key))
	keys := []struct {
		name  string
		files map[string]string
	}{
		{"openssh", map[string]string{"key": privatePEM(t, key, "")}},
		{"pkcs8", map[string]string{"key": pkcs8}},
		{"pkcs8+pub", map[string]string{"key": pkcs8, "key.pub": public}},
		{"pub", map[string]string{"key.pub": public}},
		{"missing", nil},
	}
	const identityFile, certificateFile = "IdentityFile ${MUSTER_TEST_DIR}/", "CertificateFile ${MUSTER_TEST_DIR}/"
	places := []struct{ name, file, setting string }{
		{"beside", "key-cert.pub", ""},
		{"beside-other", "other-cert.pub", identityFile + "other"},
		{"as-pub", "key.pub", ""},
		{"certfile", "signed", certificateFile + "signed"},
		{"certfile-beside", "key-cert.pub", certificateFile + "key-cert.pub"},
		{"identity", "signed", identityFile + "signed"},
	}
	agents := []struct {
		name, identitiesOnly string
		keys                 []agent.AddedKey
	}{
		{"empty", "no", nil},
		{"key", "no", []agent.AddedKey{{PrivateKey: key}}},
		{"key-only", "yes", []agent.AddedKey{{PrivateKey: key}}},
		{"cert-only", "yes", []agent.AddedKey{{PrivateKey: key, Certificate: cert}}},
	}
	common := fmt.Sprintf("Port %d\nUser %s\nNoHostAuthenticationForLocalhost yes\nKexAlgorithms ecdh-sha2-nistp256\n"+
		"UserKnownHostsFile /dev/null\nGlobalKnownHostsFile /dev/null\n", lab.host.port, lab.user)
	for _, k := range keys {
		for _, place := range places {
			for _, a := range agents {
				t.Run(k.name+"/"+place.name+"/"+a.name, func(t *testing.T) {
					c := &randomConfig{t: t, lab: lab, dir: t.TempDir(), alias: "127.0.0.1"}
					c.target = Target{Name: "controller-0", Address: c.alias}
					ring := agent.NewKeyring()
					for _, added := range a.keys {
						if err := ring.Add(added); err != nil {
							t.Fatal(err)
						}
					}
					c.serve(ring)
					for name, text := range k.files {
						c.write(name, text)
					}
					c.write(place.file, string(ssh.MarshalAuthorizedKey(cert)))
					c.write("known_hosts", "")
					c.write("config", fmt.Sprintf("%s%s\n%skey\nIdentitiesOnly %s\n", common, place.setting, identityFile, a.identitiesOnly))
					bySSH, said := c.ssh()
					byMuster, err := c.muster()
					// OpenSSH 9.2 can fail to sign although the agent has the configured
					// certificate itself. muster does not copy that.
					if a.name == "cert-only" && bySSH.login == "" {
						if byMuster.login == "" {
							t.Errorf("muster does not use the certificate of the agent: %s", err)
						}
						return
					}
					if bySSH.result != byMuster.result {
						t.Errorf("accepted from ssh: %q, from muster: %q\nssh said: %s\nmuster said: %s", bySSH.accepted, byMuster.accepted, said, err)
					}
				})
			}
		}
	}
}

func TestCertificateWithoutKey(t *testing.T) {
	for _, test := range []struct {
		name, config, identityFile string
		inAgent                    bool
		cause, hint                string
	}{
		{"no key", "CertificateFile ~/.ssh/signed", "", false, "signed was not found", "ssh-add"},
		{"excluded key", "CertificateFile ~/.ssh/signed\nIdentitiesOnly yes", "", true, "IdentitiesOnly excludes it", "IdentityFile"},
		{"certificate in the inventory", "", "signed", false, "signed was not found", "ssh-add"},
		{"other key in the inventory", "CertificateFile ~/.ssh/signed", "other", false, "refuses the offered key", "authorized_keys"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorkstation(t)
			_, target := pinned(t, w)
			authority, other := ed25519Key(t)
			cert := &ssh.Certificate{Key: w.key.PublicKey(), CertType: ssh.UserCert, ValidPrincipals: []string{"root"}, ValidBefore: ssh.CertTimeInfinity}
			if err := cert.SignCert(rand.Reader, authority); err != nil {
				t.Fatal(err)
			}
			w.write("signed", string(ssh.MarshalAuthorizedKey(cert)))
			w.write("other", privatePEM(t, other, ""))
			w.write("config", "IdentityFile none\n"+test.config+"\n")
			if test.identityFile != "" {
				target.IdentityFile = filepath.Join(w.sshDir, test.identityFile)
			}
			ring := agent.NewKeyring()
			if test.inAgent {
				if err := ring.Add(agent.AddedKey{PrivateKey: w.private}); err != nil {
					t.Fatal(err)
				}
			}
			_, err := serveAgent(t, w, ring).Dial(testContext(t), target)
			if err == nil || !strings.Contains(err.Error(), test.cause) || !strings.Contains(hintOf(err), test.hint) {
				t.Errorf("error %v, hint %q, want %q and %q", err, hintOf(err), test.cause, test.hint)
			}
		})
	}
}
