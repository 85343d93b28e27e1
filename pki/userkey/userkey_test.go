package userkey

import (
	"bytes"
	"crypto/ecdh"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"
	"filippo.io/age/plugin"
	"golang.org/x/text/encoding/unicode"

	"muster/kvserver/test/support/tier"
)

// TestMain makes the test program a plugin of age, whose keys are X25519 keys in another encoding.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "age-plugin-test" {
		os.Exit(m.Run())
	}
	p := must(plugin.New("test"))
	p.HandleRecipient(func(data []byte) (age.Recipient, error) { return age.ParseX25519Recipient(string(data)) })
	p.HandleIdentity(func(data []byte) (age.Identity, error) { return age.ParseX25519Identity(string(data)) })
	os.Exit(p.Main())
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// roundTrip encrypts for a public key, and decrypts with a file that has the private one.
func roundTrip(t *testing.T, public, private, passphrase string) error {
	t.Helper()
	file := filepath.Join(t.TempDir(), "identity")
	if err := os.WriteFile(file, []byte(private), 0o600); err != nil {
		t.Fatal(err)
	}
	sealed, err := age.EncryptReader(strings.NewReader("text"), must(ParseRecipient(public)))
	if err != nil {
		return err
	}
	identity, err := ReadIdentity(file, func(string) ([]byte, error) { return []byte(passphrase), nil })
	if err == nil {
		_, err = age.Decrypt(sealed, identity)
	}
	return err
}

func checkLocked(t *testing.T, public, private string) {
	t.Helper()
	if err := roundTrip(t, public, private, "secret"); err != nil {
		t.Error(err)
	}
	if err := roundTrip(t, public, private, "guess"); err == nil || !strings.Contains(err.Error(), "is wrong") {
		t.Errorf("with another passphrase: %v", err)
	}
}

func edited(text string) map[string]string {
	return map[string]string{
		"byte order mark": byteOrderMark + text,
		"spaces":          "\n  " + strings.ReplaceAll(text, "\n", " \t\r\n  "),
		"UTF-16":          must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)),
	}
}

func TestAgeKeys(t *testing.T) {
	classic, hybrid := must(age.GenerateX25519Identity()), must(age.GenerateHybridIdentity())
	text := "# a comment\n" + classic.String() + "\n" + hybrid.String() + "\n"
	for name, private := range edited(text) {
		if err := errors.Join(roundTrip(t, classic.Recipient().String()+"\tme", private, ""), roundTrip(t, hybrid.Recipient().String(), private, "")); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	lock := must(age.NewScryptRecipient("secret"))
	lock.SetWorkFactor(2)
	binary := must(io.ReadAll(must(age.EncryptReader(strings.NewReader(text), lock))))
	var armored bytes.Buffer
	w := armor.NewWriter(&armored)
	w.Write(binary)
	w.Close()
	checkLocked(t, classic.Recipient().String(), string(binary))
	checkLocked(t, classic.Recipient().String(), edited(armored.String())["spaces"])
}

func TestSSHKeys(t *testing.T) {
	tier.Need(t, "ssh-keygen")
	for _, options := range []string{"-t ed25519", "-t ed25519 -Z aes256-cbc", "-t rsa -b 2048 -m PKCS8"} {
		t.Run(options, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "id")
			must(exec.Command("ssh-keygen", append(strings.Fields(options), "-a", "2", "-N", "secret", "-f", file)...).Output())
			for _, private := range edited(string(must(os.ReadFile(file)))) {
				checkLocked(t, string(must(os.ReadFile(file+".pub"))), private)
			}
		})
	}
}

func TestOtherCipherIsRefusedBeforeThePassphrase(t *testing.T) {
	tier.Need(t, "ssh-keygen")
	file := filepath.Join(t.TempDir(), "id")
	must(exec.Command("ssh-keygen", "-t", "ed25519", "-Z", "aes128-ctr", "-a", "2", "-N", "secret", "-f", file).Output())
	var explained *Error
	if _, err := ReadIdentity(file, nil); !errors.As(err, &explained) || !strings.Contains(explained.Hint(), "ssh-keygen -p") {
		t.Errorf("got %v", err)
	}
}

func TestPlugin(t *testing.T) {
	key, dir := must(age.GenerateX25519Identity()), t.TempDir()
	public, private := plugin.EncodeRecipient("test", []byte(key.Recipient().String())), plugin.EncodeIdentity("test", []byte(key.String()))
	t.Setenv("PATH", dir)
	for _, to := range []string{public, key.Recipient().String()} {
		if err := roundTrip(t, to, private, ""); err == nil || !strings.Contains(err.Error(), "needs the program age-plugin-test") {
			t.Errorf("without the plugin: %v", err)
		}
	}
	if err := os.Symlink(must(os.Executable()), filepath.Join(dir, "age-plugin-test")); err != nil {
		t.Fatal(err)
	}
	if err := roundTrip(t, public, private, ""); err != nil {
		t.Error(err)
	}
}

func TestTagRecipientNeedsNoPlugin(t *testing.T) {
	point := must(ecdh.P256().GenerateKey(nil)).PublicKey().Bytes()
	compressed := append([]byte{2 + point[64]&1}, point[1:33]...)
	if _, err := age.Encrypt(io.Discard, must(ParseRecipient(plugin.EncodeRecipient("tag", compressed)))); err != nil {
		t.Error(err)
	}
}
