package salvage

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strconv"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/raft/v3/raftpb"
)

// readStore adds the revision and the voters from the database of an etcd, as far as it shows them. It fails only for a
// file that etcd certainly refuses. A running etcd has it locked, and replaces a missing one.
func readStore(path string, state *State, log []*raftpb.Entry) (err error) {
	store, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: pollInterval})
	switch {
	case errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrChecksum):
		return fmt.Errorf("open the database %s: %w", path, err)
	case err != nil:
		return nil
	}
	defer store.Close() //nolint:errcheck // it was only read
	// bbolt panics at a wrong page, and a truncated file is a fault in its mapped memory.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the database %s is damaged: %v", path, cause)
		}
	}()
	return store.View(func(tx *bbolt.Tx) error {
		if keys := tx.Bucket([]byte("key")); keys != nil {
			newest, _ := keys.Cursor().Last()
			state.Revision = int64(numberIn(newest))
		}
		if !changesMembers(tx, log) {
			state.Voters, state.Votes = votersIn(tx, state.Member)
		}
		return nil
	})
}

// numberIn returns the number at the start of a key or a value; 0 for none.
func numberIn(field []byte) uint64 {
	if len(field) < 8 {
		return 0
	}
	return binary.BigEndian.Uint64(field)
}

// changesMembers reports whether the log has a change of the members that the database lacks.
func changesMembers(tx *bbolt.Tx, log []*raftpb.Entry) bool {
	var applied uint64
	if meta := tx.Bucket([]byte("meta")); meta != nil {
		applied = numberIn(meta.Get([]byte("consistent_index")))
	}
	return slices.ContainsFunc(log, func(e *raftpb.Entry) bool { return e.GetIndex() > applied && e.GetType() != raftpb.EntryNormal })
}

// votersIn returns 0 if the members cannot be read. Their keys are their IDs in hexadecimal.
func votersIn(tx *bbolt.Tx, own string) (voters int, votes bool) {
	// Before 3.5.20, a promoted member can stay a learner in that list. raft has its own since 3.5.
	var ofRaft struct{ Voters []uint64 }
	meta := tx.Bucket([]byte("meta"))
	if meta != nil && json.Unmarshal(meta.Get([]byte("confState")), &ofRaft) == nil && len(ofRaft.Voters) > 0 {
		return len(ofRaft.Voters), slices.ContainsFunc(ofRaft.Voters, func(id uint64) bool { return strconv.FormatUint(id, 16) == own })
	}
	members := tx.Bucket([]byte("members"))
	if members == nil {
		return 0, false
	}
	cursor := members.Cursor()
	for id, value := cursor.First(); id != nil; id, value = cursor.Next() {
		var member struct{ IsLearner bool }
		if json.Unmarshal(value, &member) != nil {
			return 0, false
		}
		if !member.IsLearner {
			voters++
			votes = votes || string(id) == own
		}
	}
	return voters, votes
}
