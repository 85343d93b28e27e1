package raftlog

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"muster/kvserver/test/support/randomtest"
	"muster/kvserver/test/support/tier"
)

// Each place of a sealed file gets one kind of damage. raft must get the right entry, or hear of the damage.
func TestDamageAtEveryPlaceOfASealedFile(t *testing.T) {
	tier.Slow(t)
	l, random := newSmallLog(t), randomtest.New(t)
	files, _ := filepath.Glob(filepath.Join(l.dir, "*.wal"))
	whole, err := os.ReadFile(files[0])
	l.must(err)
	log, err := Open(l.dir, nil, hclog.NewNullLogger(), func(error) {})
	l.must(err)
	defer log.Close()
	file, err := os.OpenFile(files[0], os.O_WRONLY, 0)
	l.must(err)
	defer file.Close()
	reported := errors.New("reported")
	checked, found := Checked{log, func(uint64, error) error { return reported }}, 0
	for at := range whole {
		end := min(at+1+random.IntN(64), len(whole))
		kinds := [][]byte{make([]byte, end-at), slices.Repeat([]byte{0xFF}, end-at), {whole[at] ^ 1<<random.IntN(8)}}
		damage := kinds[random.IntN(len(kinds))]
		_, err := file.WriteAt(damage, int64(at))
		l.must(err)
		for index := uint64(1); index <= 8; index++ {
			var entry raft.Log
			if err := checked.GetLog(index, &entry); errors.Is(err, reported) {
				found++
			} else if err != nil || !bytes.Equal(entry.Data, dataOf(index)) {
				t.Fatalf("with %x at byte %d, entry %d is wrong: %v", damage, at, index, err)
			}
		}
		_, err = file.WriteAt(whole[at:end], int64(at))
		l.must(err)
	}
	if found < len(whole)/2 {
		t.Errorf("only %d reads have met damage", found)
	}
}
