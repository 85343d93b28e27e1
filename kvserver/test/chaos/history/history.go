// Package history records what clients asked of a cluster and what they were
// told, and judges whether one strictly serializable store can have said it.
//
// What the watches delivered is the truth that everything else is compared
// with: each revision and the events in it. It has to be free of gaps and
// contradictions itself.
package history

import (
	"fmt"
	"sync"
	"time"
)

// Kind is what an operation does.
type Kind int

// The kinds of operations.
const (
	// Get reads one key.
	Get Kind = iota
	// Put writes a value that no other request has.
	Put
	// Delete removes one key.
	Delete
	// Swap writes Value to Key and Other if Key was last modified at Expect, and
	// reads both if not.
	Swap
)

func (k Kind) String() string { return [...]string{"get", "put", "delete", "swap"}[k] }

// Version is what a key holds. The zero value stands for no key.
type Version struct {
	Value                         string
	Create, Mod, Version, LeaseID int64
}

func (v Version) String() string {
	if v == (Version{}) {
		return "nothing"
	}
	return fmt.Sprintf("%s@%d", v.Value, v.Mod)
}

// Operation is one request and what became of it. Times are since the start of
// the episode.
type Operation struct {
	Client       int
	Member       string
	Kind         Kind
	Key, Other   string
	Value        string
	Expect       int64
	LeaseID      int64
	AtRevision   int64 // of a read of the past
	Serializable bool
	Call         time.Duration

	// Answered is false while the outcome is unknown; nothing below counts then.
	Answered bool
	Return   time.Duration
	// Revision is that of the answer's header.
	Revision int64
	// Done tells that a swap wrote, or that a delete found its key.
	Done bool
	// Read and OtherRead are what a read returned, or, of Key, what a write
	// replaced.
	Read, OtherRead Version
}

// Writes tells whether an answered operation has changed the store.
func (o *Operation) Writes() bool {
	return o.Kind == Put || o.Kind != Get && o.Done
}

func (o *Operation) String() string {
	text := fmt.Sprintf("client %d at %s: %s %s", o.Client, o.Member, o.Kind, o.Key)
	switch o.Kind {
	case Put:
		text += " = " + o.Value
	case Swap:
		text += fmt.Sprintf(", %s = %s if modified at %d", o.Other, o.Value, o.Expect)
	case Get, Delete:
	}
	if !o.Answered {
		return fmt.Sprintf("%s, sent at %v, outcome unknown", text, o.Call.Round(time.Millisecond))
	}
	return fmt.Sprintf("%s, from %v to %v: revision %d, done %v, read %v", text,
		o.Call.Round(time.Millisecond), o.Return.Round(time.Millisecond), o.Revision, o.Done, o.Read)
}

// Violation is a promise that was broken.
type Violation struct {
	// Check names the check that found it.
	Check string
	Text  string
	// At is when it showed, 0 if that is not known.
	At time.Duration
	// Count is how many of the same kind there are; the text is that of the first.
	Count int
}

func (v Violation) String() string {
	if v.Count > 1 {
		return fmt.Sprintf("%s: %s (and %d more)", v.Check, v.Text, v.Count-1)
	}
	return v.Check + ": " + v.Text
}

// violations gathers one violation for each check.
type violations struct {
	order []string
	found map[string]*Violation
}

func (v *violations) add(check string, at time.Duration, format string, args ...any) {
	if first, ok := v.found[check]; ok {
		first.Count++
		return
	}
	if v.found == nil {
		v.found = map[string]*Violation{}
	}
	v.order = append(v.order, check)
	v.found[check] = &Violation{Check: check, Text: fmt.Sprintf(format, args...), At: at, Count: 1}
}

func (v *violations) list() []Violation {
	list := make([]Violation, len(v.order))
	for i, check := range v.order {
		list[i] = *v.found[check]
	}
	return list
}

// History is what the clients of one episode saw. It is safe for concurrent use.
type History struct {
	// First is the revision before the episode.
	First int64
	// Prefix is what all its keys begin with, and no others.
	Prefix string
	start  time.Time

	mu         sync.Mutex
	operations []*Operation
	watches    []*Watch
	leases     []*Lease
	compacted  int64
}

// New begins a history behind a revision at which the store has no key of it.
func New(first int64, prefix string) *History {
	return &History{First: first, Prefix: prefix, start: time.Now()}
}

// Now is the time since the start of the episode.
func (h *History) Now() time.Duration { return time.Since(h.start) }

// Add records an operation that has ended.
func (h *History) Add(o *Operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.operations = append(h.operations, o)
}

// Operations returns what was recorded; no more may be added.
func (h *History) Operations() []*Operation { return h.operations }

// Compact records that a compaction up to revision was asked for.
func (h *History) Compact(revision int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.compacted = max(h.compacted, revision)
}
