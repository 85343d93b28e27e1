package growthlimit

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/internal/store/mvcc"
)

const (
	quota                 = 1_000_000
	pods, widgets, leases = "/registry/pods/", "/registry/example.com/widgets/", "/registry/leases/"
)

var object = strings.Repeat("x", quota/1000)

// store counts only the bytes of values.
type store struct {
	*Guard
	keys                    map[string]*mvccpb.KeyValue
	inUse, revision, purged int64
}

func newStore() *store {
	return &store{Guard: New(quota, slog.New(slog.DiscardHandler)), keys: map[string]*mvccpb.KeyValue{}}
}

func (s *store) InUse() int64  { return s.inUse }
func (s *store) Purged() int64 { return s.purged }

func (s *store) write(key string, change mvcc.Written) {
	s.revision++
	s.inUse += change.Bytes
	change.Key, change.Revision, change.InUse = []byte(key), s.revision, s.inUse
	s.Note(change)
}

func (s *store) put(key, value string) bool {
	if s.Covers([]byte(key)) && s.Admit([]byte(key), []byte(value), s.keys[key]) != nil {
		return false
	}
	s.write(key, mvcc.Written{Bytes: int64(len(value)), Created: s.keys[key] == nil, Enlarged: int64(len(value) - len(s.keys[key].GetValue()))})
	s.keys[key] = &mvccpb.KeyValue{Value: []byte(value)}
	return true
}

func (s *store) remove(key string) {
	s.write(key, mvcc.Written{Bytes: 100, Deleted: int64(len(s.keys[key].Value))})
	delete(s.keys, key)
}

func (s *store) create(prefix string, n int) {
	for range n {
		s.put(fmt.Sprint(prefix, s.revision), object)
	}
}

func (s *store) rewrite(key string, n int) {
	for range n {
		s.put(key, object)
	}
}

func (s *store) compact() {
	s.inUse, s.purged = 0, s.revision
	for _, kv := range s.keys {
		s.inUse += int64(len(kv.Value))
	}
	s.review(s, true)
}

func TestChoice(t *testing.T) {
	for name, c := range map[string]struct {
		run  func(*store)
		want []Limit
	}{
		"beside a larger resource": {func(s *store) { s.create(pods, 840); s.create(widgets, 999); s.create(pods, 5) }, []Limit{{widgets, NewKeys}}},
		"one key in a loop":        {func(s *store) { s.create(pods, 700); s.rewrite(widgets+"a", 999) }, []Limit{{widgets, Rewrites}}},
		"two in turn":              {func(s *store) { s.create(widgets, 999); s.create(pods, 999) }, []Limit{{widgets, NewKeys}, {pods, NewKeys}}},
		"a namespace before its resource": {func(s *store) {
			s.create(pods+"shop/", 810)
			s.create(pods+"ci/", 999)
			s.create(pods+"kube-system/", 5)
		}, []Limit{{pods + "ci/", NewKeys}}},
		"after growth that has ended": {func(s *store) {
			s.create(pods, 890)
			for range 99 {
				s.create(widgets, 1)
				s.put(pods+"job", object)
				s.remove(pods + "job")
				s.compact()
			}
		}, []Limit{{widgets, NewKeys}}},
		"one namespace after growth in all": {func(s *store) {
			for i := range 875 {
				s.create(fmt.Sprint(pods, i%30, "/"), 1)
			}
			s.create(pods+"ci/", 999)
		}, []Limit{{pods + "ci/", NewKeys}}},
		"keys without a directory": {func(s *store) { s.create("key", 999) }, []Limit{{"(other keys)", NewKeys}}},
		"more directories than accounts": {func(s *store) {
			s.create(pods, 800)
			for i := range 3 * maxAccounts {
				if s.put(fmt.Sprint("/jobs/", i, "/state"), "12345678"); i%1000 == 0 {
					s.review(s, false)
				}
			}
		}, []Limit{{"/jobs/", NewKeys}}},
		"leases": {func(s *store) { s.create(leases, 960); s.create(pods, 1) }, nil},
		"slowly beside many updates": {func(s *store) {
			for range 999 {
				s.compact()
				s.rewrite(pods+"a", 30)
				s.create(widgets, 1)
			}
		}, []Limit{{widgets, NewKeys}}},
		"created and deleted in a loop": {func(s *store) {
			for i := 0; i < 999 && s.put(widgets+"a", object); i++ {
				s.remove(widgets + "a")
			}
		}, []Limit{{widgets, NewKeys}}},
	} {
		s := newStore()
		c.run(s)
		if got := s.Limits(); !slices.Equal(got, c.want) || s.inUse > quota*97/100 {
			t.Errorf("%s: %v with %d bytes in use, want %v", name, got, s.inUse, c.want)
		}
	}
}

func TestCleanupFitsAndEndsTheLimit(t *testing.T) {
	s := newStore()
	s.create(widgets, 999)
	if s.compact(); s.put(widgets+"new", "x") || s.put(widgets+"0", object+object) {
		t.Fatal("the resource grows")
	}
	for key := range s.keys { // the values could be encrypted
		if !s.put(key, object[:len(object)-1]) || !s.put(key, object[:900]) {
			t.Fatalf("cannot remove the finalizers of %s", key)
		}
		s.remove(key)
	}
	if s.review(s, false); s.inUse-s.Excused() >= quota || len(s.Limits()) != 1 {
		t.Errorf("%d bytes count for the quota; limits: %v", s.inUse-s.Excused(), s.Limits())
	}
	if s.compact(); !s.put(widgets+"new", object) || s.Excused() != 0 || len(s.accounts) != 0 {
		t.Errorf("after the compaction: %v, %d bytes are excused", s.Limits(), s.Excused())
	}
}

func TestRewrittenKeyCanBeDeleted(t *testing.T) {
	for _, mark := range []string{`{"deletionTimestamp":"2026"}`, "k8s\x00\x12\x06\x0a\x04\x4a\x02\x08\x01"} {
		s := newStore()
		s.rewrite(pods+"a", 999)
		got := []bool{s.put(pods+"a", object), s.put(pods+"b", "x"), s.put(pods+"b", object), s.put(pods+"a", mark+object), s.put(pods+"a", mark+object)}
		if want := []bool{false, true, true, true, false}; !slices.Equal(got, want) {
			t.Errorf("%q: admitted %v, want %v", mark, got, want)
		}
	}
}

func TestLimitOfAResourceSparesAQuietNamespace(t *testing.T) {
	for _, shortLived := range []bool{false, true} {
		s := newStore()
		for i := range 999 {
			if key := fmt.Sprint(pods, i%12, "/", i); s.put(key, object) && shortLived {
				s.remove(key)
			}
		}
		if s.put(pods+"3/new", object) || !s.put(pods+"kube-system/new", object[:400]) || !s.put(pods+"kube-system/new", object) {
			t.Errorf("short-lived %v: the wrong namespace is refused: %v", shortLived, s.Limits())
		}
	}
}

func TestSmallEnlargementsEnd(t *testing.T) {
	s := newStore()
	s.create(widgets, 999)
	for value := object; s.put(widgets+"0", value); value += object[:markBytes] {
		if s.compact(); s.inUse > quota*92/100 {
			t.Fatal("the value grows without end")
		}
	}
}

func TestLimitEndsWhenOthersMakeRoom(t *testing.T) {
	s := newStore()
	s.create(pods, 100)
	s.create(widgets, 999)
	for i := range 100 {
		s.remove(fmt.Sprint(pods, i))
	}
	for minute := range calmMinutes + 1 {
		if s.compact(); s.put(widgets+"new", object) != (minute == calmMinutes) {
			t.Fatalf("minute %d: %v", minute, s.Limits())
		}
	}
}

func TestFile(t *testing.T) {
	s, file := newStore(), filepath.Join(t.TempDir(), "growth.json")
	limitsAfterStart := func(quota int64) int {
		g := New(quota, s.logger)
		g.Load(file)
		return len(g.Limits())
	}
	s.create(widgets, 999)
	stopped, stop := context.WithCancel(t.Context())
	stop()
	s.Run(stopped, s, file)
	if same, raised := limitsAfterStart(quota), limitsAfterStart(quota+1); same != 1 || raised != 0 {
		t.Errorf("%d limits with the same quota, %d with another one", same, raised)
	}
	content, _ := os.ReadFile(file)
	for _, unusable := range []string{string(content[:50]), strings.Replace(string(content), `"format":1`, `"format":2`, 1)} {
		if os.WriteFile(file, []byte(unusable), 0o600); limitsAfterStart(quota) != 0 {
			t.Errorf("%s was used", unusable)
		}
	}
	clear(s.keys)
	s.compact()
	s.save(file)
	if _, err := os.Stat(file); err == nil {
		t.Error("the file remains in an empty store")
	}
}

func TestResourceOf(t *testing.T) {
	for key, want := range map[string]string{
		"/registry/pods/leases/a":             pods,
		widgets + "default/a":                 widgets,
		"/clusters/a/registry/pods/default/a": "/clusters/a/registry/pods/",
		"/kubernetes.io/pods/default/a":       "",
		"jobs/1":                              "",
		"/flat":                               "",
		"":                                    "",
		"/registry/minions/a":                 "vital",
		"/clusters/a/leases/default/a":        "vital",
		"compact_rev_key":                     "vital",
	} {
		if prefix, vital := resourceOf([]byte(key)); vital != (want == "vital") || !vital && string(prefix) != want {
			t.Errorf("%q: %q, vital: %v; want %q", key, prefix, vital, want)
		}
	}
}
