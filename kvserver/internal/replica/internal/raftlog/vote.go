package raftlog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"time"
)

// The keys of raft's stable store.
const (
	termKey      = "CurrentTerm"
	voteTermKey  = "LastVoteTerm"
	candidateKey = "LastVoteCand"
)

// ballot is the state of the writes of term and vote, which raft makes from one goroutine.
type ballot struct {
	// voteTerm waits for its candidate. Beside the candidate of an earlier vote it would make raft
	// grant that member a vote without comparing logs.
	voteTerm []byte
	// synced are the values that this process has written. Those of a killed one may lack their sync.
	synced    map[string][]byte
	candidate func() []byte
}

// VoteWithTerm sets a function that returns this member's address while it is a candidate, and
// otherwise nil. A candidate's vote is then stored with its term. raft must not be running.
func (l *Log) VoteWithTerm(candidate func() []byte) { l.ballot.candidate = candidate }

// SetUint64 implements raft.StableStore; it keeps the terms.
func (l *Log) SetUint64(key []byte, value uint64) error {
	return l.Set(key, binary.LittleEndian.AppendUint64(nil, value))
}

// Set implements raft.StableStore; it keeps the vote.
func (l *Log) Set(key, value []byte) error {
	b, values := &l.ballot, map[string][]byte{string(key): bytes.Clone(value)}
	switch string(key) {
	case voteTermKey:
		b.voteTerm = values[voteTermKey]
		return nil
	case candidateKey:
		values[voteTermKey] = b.voteTerm
	case termKey:
		// Only a term that this process raises is certain to have no vote yet.
		if before := b.synced[termKey]; before != nil && !bytes.Equal(before, value) && b.candidate != nil {
			if self := b.candidate(); self != nil {
				values[voteTermKey], values[candidateKey] = values[termKey], self
			}
		}
	}
	l.storeBallot(values)
	return nil
}

// storeBallot never returns once a write has failed: raft panics when it cannot
// save its term, and the member is stopping with a readable error already.
func (l *Log) storeBallot(values map[string][]byte) {
	l.late.settle()
	maps.DeleteFunc(values, func(key string, value []byte) bool { return bytes.Equal(l.ballot.synced[key], value) })
	if len(values) > 0 && !l.failed.Load() {
		began := time.Now()
		l.Writes.Begin(began)
		if err := l.list.SetTogether(values); err != nil {
			_ = l.fail(fmt.Errorf("write the term and the vote of raft: %w", err))
		}
		l.Writes.End(began, began.Add(time.Since(began)/2)) // bbolt syncs twice
	}
	if l.failed.Load() {
		select {}
	}
	maps.Copy(l.ballot.synced, values)
}
