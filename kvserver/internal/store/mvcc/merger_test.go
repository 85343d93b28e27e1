package mvcc

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/test/support/wait"
)

// stepsOver counts the records, removed or not, that Pebble has below a first byte.
func stepsOver(t *testing.T, s *Store, prefix byte) int {
	t.Helper()
	it, err := openPrefix(t.Context(), s.db, prefix)
	must(t, err)
	for valid := it.First(); valid; {
		valid = it.Next()
	}
	steps := it.Stats().ForwardStepCount[pebble.InternalIterCall]
	must(t, it.Close())
	return steps
}

func TestRemovedKeysStopCosting(t *testing.T) {
	list := &pb.RangeRequest{Key: []byte("k"), RangeEnd: noUpperEnd}
	for name, c := range map[string]struct {
		keys   int
		prefix byte
		read   func(s *Store) error
	}{
		"a list": {2 * deadSteps, versionPrefix, func(s *Store) error { _, err := s.Range(t.Context(), list); return err }},
		"a list of a Writer": {2 * deadSteps, versionPrefix, func(s *Store) error {
			w := s.NewWriter()
			defer w.Discard()
			_, err := w.View().Range(t.Context(), list)
			return err
		}},
		"a get":  {1, versionPrefix, func(s *Store) error { _, err := s.Range(t.Context(), &pb.RangeRequest{Key: []byte("k0")}); return err }},
		"a hash": {1, historyPrefix, func(s *Store) error { _, err := s.HashKV(t.Context(), 0); return err }},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := Open(testDir, Options{FS: vfs.NewMem()})
			must(t, err)
			defer closeStore(t, s)
			change(t, s, "put a stays")
			for i := range 2 * deadSteps {
				change(t, s, fmt.Sprintf("put k%d v", i%c.keys))
			}
			must(t, s.Flush())
			change(t, s, "del k l")
			change(t, s, "put a later")
			change(t, s, fmt.Sprint("compact ", s.Head().Current))
			purge(t, s, 1000)
			s.purgedKeys.sorted.Store(nil) // as after a restart
			if steps := stepsOver(t, s, c.prefix); steps < deadSteps {
				t.Fatalf("only %d steps before", steps)
			}
			wait.NoError(t, "a merge", func() error {
				must(t, c.read(s))
				if steps := stepsOver(t, s, c.prefix); steps > 10 {
					return fmt.Errorf("%d steps", steps)
				}
				return nil
			})
		})
	}
}
