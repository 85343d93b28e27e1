package pemfile

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/provision/test/support/testenv"
)

// TestFault has openssl write files in its formats, and follows the hints.
func TestFault(t *testing.T) {
	testenv.Need(t, "openssl")
	dir := filepath.Join(t.TempDir(), "my files")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	shell := func(command string) {
		t.Helper()
		cmd := exec.Command("sh", "-c", command)
		cmd.Dir, cmd.Stdin = dir, strings.NewReader("secret\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	shell("openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=ca")
	for _, c := range []struct{ name, write, want string }{
		{"plain.key", "cp key.pem plain.key", ""},
		{"plain.crt", "cp cert.pem plain.crt", ""},
		{"windows.crt", `sed 's/$/\r/' cert.pem >windows.crt`, ""},
		{"attributes.key", "(echo Bag Attributes; cat key.pem) >attributes.key", ""},
		{"text.crt", "openssl x509 -in cert.pem -text -out text.crt", ""},
		{"ca.crt", "openssl x509 -in cert.pem -text -out ca.crt", ""},
		{"mark.crt", `(printf '\357\273\277'; cat cert.pem) >mark.crt`, "starts with a byte order mark"},
		{"der.crt", "openssl x509 -in cert.pem -outform DER -out der.crt", "is in DER format"},
		{"der.key", "openssl pkey -in key.pem -outform DER -out der.key", "is in DER format"},
		{"pkcs8.key", "openssl pkcs8 -topk8 -in key.pem -passout pass:secret -out pkcs8.key", "is encrypted by openssl"},
		{"legacy.key", "openssl rsa -in key.pem -traditional -aes256 -passout pass:secret -out legacy.key", "is encrypted by openssl"},
		{"empty.key", ": >empty.key", "is empty"},
		{"notes.crt", "echo see the wiki >notes.crt", "is not in PEM format"},
	} {
		t.Run(c.name, func(t *testing.T) {
			shell(c.write)
			path := filepath.Join(dir, c.name)
			check := func() (cause, hint string) {
				t.Helper()
				text, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				return Fault(path, text)
			}
			cause, hint := check()
			if cause != c.want {
				t.Fatalf("cause %q, want %q", cause, c.want)
			}
			_, command, found := strings.Cut(hint, ": openssl ")
			if !found {
				return
			}
			command, _, _ = strings.Cut("openssl "+command, ";")
			if cause == "is encrypted by openssl" {
				command = strings.Replace(command, " -in", " -passin stdin -in", 1)
			}
			shell(command)
			if cause, _ := check(); cause != "" {
				t.Errorf("after %s it %s", command, cause)
			}
		})
	}
}
