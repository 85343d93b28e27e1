package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// smallLog has the entries 1 to 30, each in a write of its own. Its files begin with 1, 9, 17 and 25.
type smallLog struct {
	*testing.T
	dir string
}

func (l smallLog) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func dataOf(index uint64) []byte { return bytes.Repeat(fmt.Appendf(nil, "<%02d>", index), 500) }

func newSmallLog(t *testing.T) smallLog {
	l := smallLog{t, t.TempDir()}
	log, err := wal.Open(l.dir, wal.WithSegmentSize(16000))
	l.must(err)
	for index := uint64(1); index <= 30; index++ {
		l.must(log.StoreLogs(sealed([]*raft.Log{{Index: index, Term: 1, Data: dataOf(index)}})))
	}
	l.must(log.Close())
	return l
}

// change passes the file with an entry, and the offset of its data. A result of nil deletes the file.
func (l smallLog) change(index uint64, edit func(content []byte, at int) []byte) {
	files, _ := filepath.Glob(filepath.Join(l.dir, "*.wal"))
	for _, file := range files {
		content, err := os.ReadFile(file)
		l.must(err)
		at := bytes.Index(content, dataOf(index))
		if at < 0 {
			continue
		}
		if l.must(os.Remove(file)); edit != nil {
			l.must(os.WriteFile(file, edit(content, at), 0o600))
		}
		return
	}
	l.Fatalf("no file has entry %d", index)
}

func TestRebuildKeepsTheUsableEntries(t *testing.T) {
	flip := func(content []byte, at int) []byte { content[at+100] ^= 1; return content }
	zeros := func(content []byte, at int) []byte { clear(content[at : at+3000]); return content }
	erased := func(content []byte, at int) []byte {
		copy(content[at-5:], bytes.Repeat([]byte{0xFF}, 2000)) // from the index of the entry on
		return content
	}
	commit := func(content []byte, at int) []byte {
		content[at/8*8-8+(int(binary.LittleEndian.Uint32(content[at/8*8-4:]))+15)/8*8] ^= 4
		return content
	}
	header := func(content []byte, _ int) []byte { clear(content[:32]); return content }
	truncate := func(content []byte, at int) []byte { return content[:at+100] }
	for name, c := range map[string]struct {
		index                uint64
		edit                 func([]byte, int) []byte
		covered, first, last uint64
		lost                 bool
	}{
		"covered, in the last file":     {26, flip, 28, 27, 30, false},
		"the last covered entry":        {26, flip, 26, 27, 30, false},
		"zeros in two covered entries":  {26, zeros, 27, 28, 30, false},
		"erased, in a sealed file":      {10, erased, 12, 11, 30, false},
		"the last covered commit":       {26, commit, 26, 27, 30, false},
		"zeros that reach further":      {26, zeros, 26, 0, 0, true},
		"the first uncovered entry":     {27, flip, 26, 25, 26, true},
		"the last entry, also covered":  {30, flip, 30, 0, 0, true},
		"covered, in a sealed file":     {10, flip, 12, 11, 30, false},
		"uncovered, in a sealed file":   {12, flip, 5, 1, 11, true},
		"the header of an old file":     {1, header, 12, 9, 30, false},
		"the header of the last file":   {25, header, 26, 26, 30, false},
		"a truncated sealed file":       {24, truncate, 20, 17, 23, true},
		"a truncated last file":         {29, truncate, 26, 25, 28, true},
		"a covered file is missing":     {9, nil, 16, 17, 30, false},
		"an uncovered file is missing":  {17, nil, 10, 9, 16, true},
		"the file in use is missing":    {25, nil, 26, 0, 0, true},
		"the covered end of a file":     {24, flip, 24, 25, 30, false},
		"the uncovered end of the file": {24, flip, 23, 17, 23, true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newSmallLog(t)
			l.change(c.index, c.edit)
			if damaged, err := Open(l.dir, nil, hclog.NewNullLogger(), func(error) {}); err == nil {
				err = damaged.CheckSealed(0, 30)
				if l.must(damaged.Close()); !IsDamage(err) && c.edit != nil {
					t.Fatalf("the damage is not found: %v", err)
				}
			} else if !IsDamage(err) && !errors.Is(err, ErrFileMissing) {
				t.Fatalf("this is not taken for damage: %v", err)
			}
			l.must(os.WriteFile(filepath.Join(l.dir, fmt.Sprintf("%020d-%016x.wal", c.first, 5)), []byte("of an interrupted attempt"), 0o600))
			usable, err := FindUsable(l.dir, nil, c.covered)
			l.must(err)
			l.must(usable.Rebuild(hclog.NewNullLogger()))
			log, err := Open(l.dir, nil, hclog.NewNullLogger(), func(error) {})
			l.must(err)
			defer log.Close()
			first, _ := log.FirstIndex()
			last, _ := log.LastIndex()
			if first != c.first || last != c.last || usable.Lost != c.lost {
				t.Fatalf("entries %d to %d, lost %v", first, last, usable.Lost)
			}
			for index := max(1, first); index <= last; index++ {
				var entry raft.Log
				if l.must(log.GetLog(index, &entry)); !bytes.Equal(entry.Data, dataOf(index)) {
					t.Errorf("entry %d has other data", index)
				}
			}
		})
	}
}
