//go:build linux

package drill

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// set is a set of writes, by their numbers. Each write has its own key, so a state of the cluster
// is a set, too.
type set map[int]bool

func setOf(ids ...int) set {
	s := set{}
	for _, id := range ids {
		s[id] = true
	}
	return s
}

func (s set) where(keep func(id int) bool) set {
	kept := maps.Clone(s)
	maps.DeleteFunc(kept, func(id int, _ bool) bool { return !keep(id) })
	return kept
}

func (s set) without(other set) set { return s.where(func(id int) bool { return !other[id] }) }

func (s set) within(other set) set { return s.where(func(id int) bool { return other[id] }) }

// String returns ranges, such as 1-4,7.
func (s set) String() string {
	var ranges []string
	for _, first := range slices.Sorted(maps.Keys(s)) {
		if s[first-1] {
			continue
		}
		last := first
		for s[last+1] {
			last++
		}
		ranges = append(ranges, strconv.Itoa(first))
		if last > first {
			ranges[len(ranges)-1] += "-" + strconv.Itoa(last)
		}
	}
	return "{" + strings.Join(ranges, ",") + "}"
}

const keyPrefix = "/drill/"

type write struct {
	value []byte
	began time.Time
}

// model is what the client has sent and seen.
type model struct {
	mu           sync.Mutex
	writes       []write
	acknowledged set
	// states are those that the client has seen, without the writes that got no answer.
	states    map[string]bool
	revisions map[int64]set // the writes that were seen with each revision
	conflict  string

	// excused writes are lost, and may be.
	excused set
	// announced writes may be lost by a command that has said so.
	announced set
	// avoidable writes could all be kept when such a command was suggested.
	avoidable set
	// backups are the states to which the operator could have returned instead, and beforeLoss the
	// writes up to then.
	backups    []source
	beforeLoss set
	// forgotten writes are unknown to a majority, because disks were set back.
	forgotten set
	// reusable are the writes whose revisions may be used again, by the writes before reuseEnds.
	reusable  set
	reuseEnds int
	// unnoticed is set if nothing could show such a loss. Then muster cannot end the reuse.
	unnoticed bool
	// remembered writes were acknowledged when the workstation last saw the cluster.
	remembered set
}

func newModel() *model {
	return &model{
		acknowledged: set{}, states: map[string]bool{set{}.String(): true}, revisions: map[int64]set{},
		excused: set{}, announced: set{}, avoidable: set{}, forgotten: set{}, reusable: set{}, remembered: set{},
	}
}

// begin returns a new write.
func (m *model) begin() (id int, key, value []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	id, value = len(m.writes), make([]byte, 16)
	rand.Read(value)
	m.writes = append(m.writes, write{value, time.Now()})
	return id, fmt.Appendf(nil, "%s%d", keyPrefix, id), value
}

// acknowledge records a write, and the state that it has led to.
func (m *model) acknowledge(id int, state set) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.states[state.within(m.acknowledged).String()] = true
	m.acknowledged[id] = true
	m.states[state.within(m.acknowledged).String()] = true
}

// had reports whether the cluster had a state. A write without an answer may be in any state.
func (m *model) had(state set) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !state[foreign] && m.states[state.within(m.acknowledged).String()]
}

// foreign stands for a value that the client has not written.
const foreign = -2

func (m *model) identify(kv *mvccpb.KeyValue) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	id, err := strconv.Atoi(strings.TrimPrefix(string(kv.Key), keyPrefix))
	if err != nil || id < 0 || id >= len(m.writes) || !bytes.Equal(kv.Value, m.writes[id].value) {
		return foreign
	}
	return id
}

// see records what a member has answered, and returns the writes in it.
func (m *model) see(kvs ...*mvccpb.KeyValue) set {
	state := set{}
	for _, kv := range kvs {
		id := m.identify(kv)
		state[id] = true
		m.seeRevision(kv.ModRevision, id)
	}
	return state
}

func (m *model) seeRevision(revision int64, id int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.revisions[revision][id] {
		return
	}
	for other := range m.revisions[revision] {
		first, second := min(id, other), max(id, other)
		if m.conflict == "" && (!m.reusable[first] || second >= m.reuseEnds) {
			m.conflict = fmt.Sprintf("revision %d is write %d and write %d", revision, first, second)
		}
	}
	if m.revisions[revision] == nil {
		m.revisions[revision] = set{}
	}
	m.revisions[revision][id] = true
}

func (m *model) firstConflict() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.conflict
}

// sent returns all writes, also those without an answer.
func (m *model) sent() set {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := set{}
	for id := range m.writes {
		all[id] = true
	}
	return all
}

// required returns the writes that the cluster must have.
func (m *model) required() set {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.acknowledged.without(m.excused)
}

func (m *model) seenByWorkstation() { m.remembered = m.required().without(m.forgotten) }

// forget records that a majority was set back to before some writes. It cannot know that, so it
// uses their revisions again until muster is run.
func (m *model) forget(writes set) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.Copy(m.forgotten, writes)
	maps.Copy(m.reusable, writes)
	m.reuseEnds = math.MaxInt
}

// endReuse forbids the next writes to use a revision again.
func (m *model) endReuse() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reuseEnds = min(m.reuseEnds, len(m.writes))
}

// searcher returns a function that adds the writes whose values are in a file to a set. It looks for
// the middle of each value, which the compression of the store leaves as it is.
func (m *model) searcher() func(content []byte, found set) {
	m.mu.Lock()
	defer m.mu.Unlock()
	ids := map[[8]byte]int{}
	var starts [1 << 16]bool
	for id, w := range m.writes {
		ids[[8]byte(w.value[4:])] = id
		starts[int(w.value[4])<<8|int(w.value[5])] = true
	}
	return func(content []byte, found set) {
		for ; len(content) >= 8; content = content[1:] {
			if starts[int(content[0])<<8|int(content[1])] {
				if id, ok := ids[[8]byte(content)]; ok {
					found[id] = true
				}
			}
		}
	}
}
