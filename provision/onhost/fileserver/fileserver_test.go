package fileserver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func serve(t *testing.T, address string, files ...string) (offer Offer) {
	t.Helper()
	in, input := io.Pipe()
	output, out := io.Pipe()
	ended := make(chan error)
	go func() { ended <- errors.Join(Serve(context.Background(), in, out, address, files), out.Close()) }()
	t.Cleanup(func() {
		if err := errors.Join(input.Close(), <-ended); err != nil {
			t.Error(err)
		}
	})
	if err := json.NewDecoder(output).Decode(&offer); err != nil {
		t.Fatal(err)
	}
	return offer
}

func TestWithOpenSSL(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	file, content := filepath.Join(t.TempDir(), "file"), bytes.Repeat([]byte("Q\r\n\x00\xff"), 1<<19)
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
	offer := serve(t, "127.0.0.1:0", os.DevNull, file)
	address := fmt.Sprint("127.0.0.1:", offer.Port)
	other := serve(t, address, file) // the port is taken
	for name, c := range map[string]struct {
		trusted Offer
		secret  string
		want    []byte
	}{
		"the offer":           {offer, offer.Secrets[1], content},
		"another secret":      {offer, other.Secrets[0], nil},
		"another certificate": {other, offer.Secrets[1], nil},
	} {
		cmd := exec.Command("sh", "-c", c.trusted.Script(address, time.Minute), "sh", file+".tmp")
		cmd.Stdin = strings.NewReader(c.secret)
		if got, err := cmd.Output(); !bytes.Equal(got, c.want) || c.want != nil && err != nil {
			t.Errorf("%s: %d bytes, want %d: %v", name, len(got), len(c.want), err)
		}
	}
}
