package clusters

import (
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/test/support/wait"
	"muster/provision"
	"muster/provision/simulated"
)

// Five minutes of writes. The store fails for two of them, and the leader changes meanwhile.
func TestBackupInRealStores(t *testing.T) {
	if *storePrograms == "" {
		t.Skip("it needs -s3-servers; run make test-backup")
	}
	for _, c := range []struct{ program, topology string }{{"weed", "external"}, {"rclone", "external"}, {"rclone", "stacked"}} {
		t.Run(c.program+"-"+c.topology, func(t *testing.T) {
			t.Parallel()
			backUpUnderLoad(t, startRealStore(t, c.program), c.topology)
		})
	}
}

func backUpUnderLoad(t *testing.T, store *realStore, topology string) {
	const every, before, outage, after = 2 * time.Second, 90 * time.Second, 2 * time.Minute, 90 * time.Second
	l := newLab(t, 3, func(_ int, o *simulated.HostOptions) { o.Kubelet = topology == "stacked" })
	l.load(fmt.Sprintf("topology: %s\nbackup: {%s, every: %v, reach: 100s}\n", topology, store.settings(), every))
	l.mustApply()
	firstSnapshot := store.names("snapshot")[0]
	load := &steadyLoad{client: l.client(0), writes: map[string]*timedWrite{}}
	began := time.Now()
	load.run(t, before)
	logs := store.names("log")
	repair, failed := store.fail(), time.Now()
	load.run(t, outage/2)
	moved := wait.Background(l.moveLeader)
	load.run(t, outage/2)
	<-moved
	repair()
	down := time.Since(failed)
	load.run(t, after)
	ended := time.Now()
	// The loss of all machines at this moment would cost only the last seconds.
	stored, err := provision.ListArchive(l.context(), l.cluster, l.opts, provision.ArchivePlace(l.cluster))
	if err != nil || len(stored) == 0 || stored[len(stored)-1].To.Before(ended.Add(-5*every)) {
		t.Errorf("the writes ended at %v, and the backup has %+v: %v", ended, stored, err)
	}
	wait.Eventually(t, "a complete backup", func() bool { return l.status().Backups.Complete.After(ended) })

	logs = slices.Compact(slices.Sorted(slices.Values(append(logs, store.names("log")...))))
	intervals := int((ended.Sub(began) - down) / every)
	t.Logf("%d writes in %v; %d log objects in %d intervals with a working store", len(load.history), ended.Sub(began).Round(time.Second), len(logs), intervals)
	if len(logs) > intervals*5/4 {
		t.Error("there are more log objects than intervals")
	}
	if slices.Contains(store.names("snapshot"), firstSnapshot) {
		t.Errorf("nothing was pruned: %q", store.names("snapshot"))
	}
	for _, h := range l.hosts { // all machines are lost
		store.must(h.Close())
	}
	spans, err := provision.ListArchive(l.context(), l.cluster, l.opts, provision.ArchivePlace(l.cluster))
	if err != nil || len(spans) != 1 || spans[0].From.After(failed.Add(outage/2)) {
		t.Fatalf("the outage began at %v, and the backup has %+v: %v", failed, spans, err)
	}
	for range 20 {
		load.mustRestore(l, spans[0].From.Add(rand.N(ended.Sub(spans[0].From))))
	}
	load.mustRestore(l, ended)
}

func (l *lab) moveLeader() {
	wait.NoError(l.t, "another leader", func() error {
		from := rand.N(len(l.hosts))
		next := (from + 1) % len(l.hosts)
		status, err := l.client(next).Status(l.context(), l.cluster.Hosts[next].ClientURL())
		if err == nil { // only the leader accepts this
			_, err = l.client(from).MoveLeader(l.context(), status.Header.MemberId)
		}
		return err
	})
}

// steadyLoad makes 500 writes in a second. Its history comes from a watch, because the result of
// a write that has failed is unknown.
type steadyLoad struct {
	client   *clientv3.Client
	writes   map[string]*timedWrite // by value
	history  []*mvccpb.KeyValue
	revision int64 // up to which the history goes
}

type timedWrite struct {
	sent, acknowledged time.Time
	revision           int64
}

const loadPrefix = "/registry/leases/"

func (s *steadyLoad) run(t *testing.T, length time.Duration) {
	const burst, pause = 5, 10 * time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), length+5*wait.Patience)
	defer cancel()
	var writers sync.WaitGroup
	for began, n := time.Now(), time.Duration(0); n < length; n += pause {
		<-time.After(time.Until(began.Add(n)))
		for range burst {
			value, w := cryptorand.Text()+strings.Repeat(`"holderIdentity":"node",`, 12), &timedWrite{sent: time.Now()}
			s.writes[value] = w
			writers.Go(func() {
				if put, err := s.client.Put(ctx, fmt.Sprint(loadPrefix, rand.N(2000)), value); err == nil {
					w.acknowledged, w.revision = time.Now(), put.Header.Revision
				}
			})
		}
	}
	writers.Wait()
	last, err := s.client.Get(ctx, loadPrefix)
	if err != nil {
		t.Fatal(err)
	}
	for changes := s.client.Watch(ctx, loadPrefix, clientv3.WithPrefix(), clientv3.WithRev(s.revision+1)); s.revision < last.Header.Revision; {
		batch, open := <-changes
		if !open {
			t.Fatalf("the watch ends at revision %d", s.revision)
		}
		for _, event := range batch.Events {
			s.history, s.revision = append(s.history, event.Kv), event.Kv.ModRevision
		}
	}
	if _, err := s.client.Compact(ctx, s.revision); err != nil {
		t.Fatal(err)
	}
}

func (s *steadyLoad) mustRestore(l *lab, at time.Time) {
	state, err := provision.SaveFromArchive(l.context(), l.cluster, l.opts,
		provision.ArchiveRequest{Place: provision.ArchivePlace(l.cluster), At: at})
	if err != nil {
		l.t.Fatal(err)
	}
	for _, w := range s.writes {
		if w.revision > state.Revision && w.acknowledged.Before(at) || w.revision != 0 && w.revision <= state.Revision && w.sent.After(at) {
			l.t.Fatalf("the state at %v has revision %d, which contradicts the write %+v", at, state.Revision, *w)
		}
	}
	want := map[string]string{}
	for _, kv := range s.history {
		if kv.ModRevision <= state.Revision {
			want[string(kv.Key)] = fmt.Sprint(kv.ModRevision, string(kv.Value))
		}
	}
	if got, err := loadedKeys(state.File); err != nil || !maps.Equal(got, want) {
		l.t.Errorf("the state at %v differs from the model at revision %d: %v", at, state.Revision, err)
	}
}

func loadedKeys(snapshot string) (map[string]string, error) {
	db, err := bbolt.Open(snapshot, 0o400, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer db.Close()
	keys := map[string]string{}
	return keys, db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte("key")).ForEach(func(_, record []byte) error {
			var kv mvccpb.KeyValue
			err := proto.Unmarshal(record, &kv)
			if strings.HasPrefix(string(kv.Key), loadPrefix) {
				keys[string(kv.Key)] = fmt.Sprint(kv.ModRevision, string(kv.Value))
			}
			return err
		})
	})
}
