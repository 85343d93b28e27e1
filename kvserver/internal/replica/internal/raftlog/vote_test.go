package raftlog

import (
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft-wal/metadb"
)

// raft-wal's own list reads the result, as in earlier releases.
func TestVoteIsStoredWholeOrNotAtAll(t *testing.T) {
	for _, c := range []struct {
		name, self, votesFor string
		want                 string
		wantTerm             uint64
		wantWrites           int
	}{
		{"a crash within the vote", "", "", "old", 1, 3},
		{"a voter", "", "new", "new", 2, 4},
		{"a candidate", "self", "self", "self", 2, 3},
	} {
		dir := t.TempDir()
		log := openTestLog(t, dir)
		vote := func(term uint64, candidate string) error {
			err := errors.Join(log.SetUint64([]byte(termKey), term), log.SetUint64([]byte(voteTermKey), term))
			if candidate != "" {
				err = errors.Join(err, log.Set([]byte(candidateKey), []byte(candidate)))
			}
			return err
		}
		err := vote(1, "old")
		if c.self != "" {
			log.VoteWithTerm(func() []byte { return []byte(c.self) })
		}
		err = errors.Join(err, vote(2, c.votesFor), log.Close())
		var list metadb.BoltMetaDB
		_, loadErr := list.Load(dir)
		term, _ := list.GetStable([]byte(voteTermKey))
		candidate, _ := list.GetStable([]byte(candidateKey))
		if err := errors.Join(err, loadErr, list.Close()); err != nil {
			t.Fatal(err)
		}
		_, writes := log.Writes.Median(10, time.Time{})
		if binary.LittleEndian.Uint64(term) != c.wantTerm || string(candidate) != c.want || writes != c.wantWrites {
			t.Errorf("%s: vote for %s in term %v after %d writes", c.name, candidate, term, writes)
		}
	}
}
