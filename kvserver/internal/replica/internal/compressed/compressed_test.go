package compressed

import (
	"bytes"
	"crypto/rand"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

func TestOnlyWorthwhileBatchesAreCompressed(t *testing.T) {
	random := make([]byte, 8000)
	rand.Read(random[1:])
	for name, c := range map[string]struct {
		plain []byte
		want  bool
	}{
		"too small": {make([]byte, smallest-1), false},
		"smallest":  {make([]byte, smallest), true},
		"largest":   {make([]byte, largest), true},
		"too large": {make([]byte, largest+1), false},
		"encrypted": {random, false},
	} {
		entry := &raft.Log{Data: Batch(c.plain)}
		expanded := []*raft.Log{entry}
		if err := Expand(expanded); err != nil || !bytes.Equal(expanded[0].Data, c.plain) {
			t.Errorf("%s: the batch has changed: %v", name, err)
		}
		if isCompressed(entry) != c.want || PlainSize(entry) != len(c.plain) {
			t.Errorf("%s: %d bytes became %d, which stand for %d", name, len(c.plain), len(entry.Data), PlainSize(entry))
		}
	}
}

func TestMalformedBatchIsRefused(t *testing.T) {
	good := Batch(make([]byte, 0x2000))
	for name, data := range map[string][]byte{
		"cut off":  good[:len(good)-1],
		"no frame": good[:headerLen],
		"longer":   slices.Concat([]byte{version, 0, 0, 0x10, 0}, good[headerLen:]),
		"shorter":  slices.Concat([]byte{version, 0, 0, 0x30, 0}, good[headerLen:]),
		"huge":     slices.Concat([]byte{version, 0x7f, 0, 0, 0}, good[headerLen:]),
	} {
		if _, err := Plain(&raft.Log{Data: data}); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
