package simulated

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/iotest"
)

func TestChecksumIsSHA256(t *testing.T) {
	content := make([]byte, 3*chunkSize+5)
	if _, err := rand.NewChaCha8([32]byte{}).Read(content); err != nil {
		t.Fatal(err)
	}
	changedAt := func(i int) []byte {
		changed := slices.Clone(content)
		changed[i] ^= 1
		return changed
	}
	for _, test := range []struct {
		name    string
		content []byte
	}{
		{"empty", nil},
		{"less than a chunk", content[:chunkSize-1]},
		{"one chunk", content[:chunkSize]},
		{"several chunks", content},
		{"the same again", content},
		{"first chunk changed", changedAt(0)},
		{"last byte of a chunk changed", changedAt(2*chunkSize - 1)},
		{"end changed", changedAt(len(content) - 1)},
		{"known chunks at other places", content[chunkSize:]},
	} {
		got, err := checksum(iotest.HalfReader(bytes.NewReader(test.content)))
		if want := sha256.Sum256(test.content); err != nil || !bytes.Equal(got, want[:]) {
			t.Errorf("%s: %x, %v; want %x", test.name, got, err, want)
		}
	}
}

func TestChecksumReportsReadError(t *testing.T) {
	broken := errors.New("input/output error")
	if _, err := checksum(io.MultiReader(bytes.NewReader([]byte("a")), iotest.ErrReader(broken))); !errors.Is(err, broken) {
		t.Errorf("error %v, want %v", err, broken)
	}
}
