package growthlimit

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/test/support/randomtest"
)

var modelSeeds = flag.Int("growthlimit.seeds", 2, "number of seeds of TestModel for each kind of growth")

const (
	modelQuota = 256 << 20
	percent    = modelQuota / 100
	// A step of the model is the time between two compactions.
	stepMinutes = 5
	stepsPerDay = 24 * 60 / stepMinutes
)

var zeros = make([]byte, 4<<20)

// model is a member whose clients write through the guard. It keeps only the sizes of values.
type model struct {
	*rand.Rand
	t      *testing.T
	guard  *Guard
	layout string // makes a prefix of a resource and a namespace
	sizes  map[string]int

	step, names             int
	inUse, revision, purged int64
	// Like kube-apiserver, the model compacts the revision of the step before.
	old, markedOld, marked int64
	// The member writes again what followed its last flush.
	unflushed []mvcc.Written
}

func (m *model) InUse() int64  { return m.inUse }
func (m *model) Purged() int64 { return m.purged }

func (m *model) prefix(resource string, namespace any) string {
	return fmt.Sprintf(m.layout, resource, namespace)
}

func (m *model) newKey(prefix string) string {
	m.names++
	return fmt.Sprint(prefix, m.names)
}

func (m *model) fail(problem any) {
	m.t.Fatalf("%s, step %d, %d%% in use: %v; limits: %#v", m.layout, m.step, m.inUse/percent, problem, m.guard.Limits())
}

func (m *model) apply(key string, change mvcc.Written) {
	m.revision++
	m.inUse += change.Bytes
	change.Key, change.Revision, change.InUse = []byte(key), m.revision, m.inUse
	m.unflushed = append(m.unflushed, change)
	m.guard.Note(change)
}

func (m *model) put(key string, size int) error {
	before, exists := m.sizes[key]
	change := mvcc.Written{Bytes: int64(size), Created: !exists}
	var current *mvccpb.KeyValue
	if exists {
		current, change.Enlarged = &mvccpb.KeyValue{Value: zeros[:before]}, int64(size-before)
	}
	if m.guard.Covers([]byte(key)) {
		if err := m.guard.Admit([]byte(key), zeros[:size], current); err != nil {
			return err
		}
	}
	if m.inUse+change.Bytes-m.guard.Excused() >= modelQuota {
		m.fail("NOSPACE")
	}
	m.sizes[key] = size
	m.old += int64(before)
	m.apply(key, change)
	return nil
}

func (m *model) remove(key string) {
	if size, exists := m.sizes[key]; exists {
		delete(m.sizes, key)
		m.old += int64(size) + 100
		m.apply(key, mvcc.Written{Bytes: 100, Deleted: int64(size)})
	}
}

func (m *model) restart() {
	content, err := m.guard.encode()
	m.guard = New(modelQuota, m.guard.logger)
	if content != nil {
		err = m.guard.decode(content)
	}
	if err != nil {
		m.fail(err)
	}
	for _, change := range m.unflushed {
		m.guard.Note(change)
	}
}

func (m *model) compact() {
	m.inUse, m.purged = m.inUse-m.markedOld, m.marked
	m.markedOld, m.old, m.marked, m.unflushed = m.old, 0, m.revision, m.unflushed[:0]
}

// steady returns a client that has two or three objects, and replaces at least one in each call. A new
// object gets a larger status.
func (m *model) steady(prefix string, size int) func() {
	var keys []string
	client := func() {
		keep := 2 + m.IntN(2)
		for len(keys) <= keep {
			key := m.newKey(prefix)
			if m.put(key, size*2/3) != nil || m.put(key, size) != nil {
				m.fail(key + " is refused")
			}
			keys = append(keys, key)
		}
		for ; len(keys) > keep; keys = keys[1:] {
			m.remove(keys[0])
		}
	}
	client()
	return client
}

// growth is a client that would fill the quota.
type growth struct {
	// write adds about size bytes.
	write func(m *model, size int) error
	// wide is set if no namespace explains the growth, and old if compactions undo it.
	wide, old bool
}

func growths() map[string]growth {
	creating := func(namespace func(*model) any) func(*model, int) error {
		return func(m *model, size int) error {
			return m.put(m.newKey(m.prefix("pods", fmt.Sprint("bad", namespace(m)))), size)
		}
	}
	return map[string]growth{
		"one namespace":      {write: creating(func(*model) any { return 0 })},
		"three namespaces":   {write: creating(func(m *model) any { return m.IntN(3) })},
		"fifty namespaces":   {write: creating(func(m *model) any { return m.IntN(50) }), wide: true},
		"new namespaces":     {write: creating(func(m *model) any { return m.names }), wide: true},
		"namespaces in turn": {write: creating(func(m *model) any { return len(m.sizes) / 100 }), wide: true},
		"six resources": {write: func(m *model, size int) error {
			return m.put(m.newKey(m.prefix(fmt.Sprint("kind", m.IntN(6)), "bad")), size)
		}},
		"larger values": {write: func(m *model, size int) error {
			key := fmt.Sprint(m.prefix("pods", "bad"), m.IntN(200))
			return m.put(key, m.sizes[key]+size)
		}},
		"rewrites": {old: true, write: func(m *model, size int) error { return m.put(m.prefix("pods", "bad")+"a", size) }},
		"short-lived keys": {old: true, write: func(m *model, size int) error {
			key := m.newKey(m.prefix("pods", "bad"))
			defer m.remove(key)
			return m.put(key, size)
		}},
	}
}

// TestModel lets a client grow as a flood, or as a leak over up to three months, while the member
// restarts. The quota must not run out, and the steady clients must never be refused.
func TestModel(t *testing.T) {
	for name, g := range growths() {
		for i := range *modelSeeds {
			t.Run(fmt.Sprint(name, " ", i), func(t *testing.T) {
				m := &model{Rand: randomtest.New(t), t: t, guard: New(modelQuota, newStore().logger), sizes: map[string]int{}}
				layouts := []string{"/registry/%s/%v/", "/registry/example.com/%s/%v/", "/a/registry/%s/%v/", "/clusters/a/%s/%v/", "%s:%v:"}
				m.layout = layouts[m.IntN(len(layouts))]
				m.inUse = int64(65+m.IntN(12)) * percent
				m.run(g, i%2 == 1 && !g.old)
			})
		}
	}
}

func (m *model) run(g growth, leak bool) {
	const size = percent / 50
	// Together the old versions of these take up to 5% of the quota.
	clients := []func(){
		m.steady(m.prefix("pods", "kube-system"), 4000),
		m.steady(m.prefix("pods", "jobs"), 4000+m.IntN(percent/8)),
		m.steady(m.prefix("secrets", "shop"), 4000+m.IntN(percent/6)),
	}
	steps, turns := 40, stepMinutes
	perTurn := 20 + 400*m.Float64()
	if leak { // by 40% of the quota
		steps, turns = (1+m.IntN(90))*stepsPerDay, 1
		perTurn = 40 * percent / size / float64(steps)
	} else if g.old {
		perTurn += 200
	}
	var due float64
	var refused bool
	pass := func(steps int) {
		for range steps {
			for range turns {
				for _, client := range clients {
					client()
				}
				for due += perTurn; due >= 1; due-- {
					if err := g.write(m, size); err != nil {
						refused = true
						if !g.wide && !strings.Contains(err.Error(), "bad") {
							m.fail(err)
						}
						due -= min(due-1, 10) // a refused client backs off
					}
				}
				m.guard.review(m, true)
			}
			if m.IntN(1+steps/10) == 0 {
				m.restart()
			}
			m.compact()
			m.guard.review(m, false)
			m.step++
		}
	}
	if pass(steps); !refused {
		m.fail("the growth was never refused")
	}
	for key := range m.sizes {
		if strings.Contains(key, "bad") {
			m.remove(key)
		}
	}
	perTurn = 0
	if pass(3); len(m.guard.Limits()) > 0 {
		m.fail("a limit outlasts the cleanup")
	}
}
