package inventory

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestProgram(t *testing.T) {
	program, err := os.Executable() // of this test, for Linux
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	foreign := filepath.Join(t.TempDir(), "foreign")
	copy(text[18:], "\xf3\x00") // RISC-V
	if err := os.WriteFile(foreign, text, 0o600); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{program: "", "load.go": "is not a binary for Linux", foreign: "is a binary for riscv"} {
		_, _, err := Load("a.yaml", strings.NewReader(small+"server: {binary: "+path+"}\n"), CheckFiles())
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", path, err, want)
		}
	}
}

func TestPKIFiles(t *testing.T) {
	const certificate = "Certificate:\n    Data:\n-----BEGIN CERTIFICATE-----\n"
	dir := t.TempDir()
	for name, text := range map[string]string{
		"ca.crt": certificate, "ca.key": "-----BEGIN ENCRYPTED PRIVATE KEY-----\n", "controller-0/server.crt": certificate, "controller-0/peer.crt": "0", "notes.txt": "0",
	} {
		path := filepath.Join(dir, "prod-pki", name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for text, want := range map[string][]string{
		"":                        {"ca.key is encrypted by openssl"},
		"pki: {external: true}\n": {"ca.key is encrypted by openssl", "peer.crt is in DER format"},
	} {
		_, warnings, err := Load(filepath.Join(dir, "a.yaml"), strings.NewReader(small+text), CheckFiles())
		if err != nil {
			t.Fatal(err)
		}
		var found []string
		for _, w := range warnings {
			found = append(found, filepath.Base(w.Text))
		}
		if strings.Join(found, "\n") != strings.Join(want, "\n") {
			t.Errorf("%q: warnings %q, want %q", text, found, want)
		}
	}
}
