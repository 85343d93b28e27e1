package lab

import (
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"gopkg.in/yaml.v3"

	"muster/provision/internal/test/testenv/realhost"
)

var outage = flag.Duration("outage", time.Minute, "how long TestRecovery makes the S3 store unreachable")

// mostLost is the time whose writes may be lost when all machines are.
const mostLost = 10 * time.Second

// s3 is an S3 store that the hosts reach.
type s3 struct {
	endpoint string
	away     atomic.Bool // every request fails
}

func startS3(t testing.TB) *s3 {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	store, handler := &s3{}, gofakes3.New(backend).Server()
	listener, err := net.Listen("tcp", realhost.WorkstationAddress+":0")
	if err != nil {
		t.Fatal(err)
	}
	store.endpoint = "http://" + listener.Addr().String()
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if store.away.Load() {
			panic(http.ErrAbortHandler)
		}
		handler.ServeHTTP(w, r)
	})}
	go server.Serve(listener) //nolint:errcheck // it ends with the test
	t.Cleanup(func() { _ = server.Close() })
	return store
}

// TestRecovery loses machines and data in every way, with a client that writes.
func TestRecovery(t *testing.T) {
	l, store := withBucket(t, 6)
	controllers := l.full["controllers"].([]any)
	use := func(from, to int) {
		l.full["controllers"] = controllers[from:to]
		l.inventoryOf(to-from, nil)
	}
	use(0, 3)
	l.do("apply", "--yes")
	l.archived(time.Now())
	l.writer = startWriter(t, l.hosts)

	// The store is unreachable for a while.
	<-time.After(20 * time.Second)
	before := l.writer.details(time.Now().Add(-15 * time.Second))
	store.away.Store(true)
	began := time.Now()
	<-time.After(*outage)
	during := l.writer.details(began)
	store.away.Store(false)
	t.Logf("store unreachable for %s: median write latency %s, %s before (ratio %.2f)", *outage, medianOf(during), medianOf(before), float64(medianOf(during))/float64(medianOf(before)))
	l.archived(time.Now())

	// A key is deleted by mistake.
	victim := key(l.writer.acknowledged()[0])
	good := time.Now()
	<-time.After(time.Second)
	if _, err := l.etcdctl("", l.endpoints(3, 4, 5), "del", victim); err != nil {
		t.Fatal(err)
	}
	l.archived(time.Now())
	l.writer.stop()
	out, err := l.muster(time.Minute, "backup", "diff", "--keys", good.Format(time.RFC3339Nano), time.Now().Format(time.RFC3339Nano))
	if err != nil || !strings.Contains(out, "deleted  "+victim+"\n") {
		t.Errorf("backup diff does not show that %s was deleted: %v\n%.2000s", victim, err, out)
	}
	began = time.Now()
	l.do("restore", "--at", good.Format(time.RFC3339Nano), "--yes-lose-writes", "lab")
	t.Logf("restore to a time took %s", since(began))
	var old []int
	for _, a := range l.writer.details(time.Time{}) {
		if a.at.Before(good) {
			old = append(old, a.key)
		}
	}
	l.writer.check("after the restore to a time", old)

	// Two of three machines are lost.
	l.writer = startWriterFrom(t, l.hosts, 10_000_000)
	<-time.After(10 * time.Second)
	l.lose(1, 2)
	l.writer.stop()
	survivor := l.keysOf(0)
	l.create(1)
	l.create(2)
	began = time.Now()
	l.do("recover", "--yes-lose-writes", "lab")
	t.Logf("recover took %s", since(began))
	have := l.keysOf(0)
	for k := range survivor {
		if !have[k] {
			t.Fatalf("the surviving member had %s, and the cluster does not", k)
		}
	}
	t.Logf("recover: all %d keys of the surviving member are there; %d of %d acknowledged writes are missing", len(survivor), len(l.writer.missing(l.writer.acknowledged())), len(l.writer.acknowledged()))

	// All machines are lost. The cluster gets new ones, at new addresses.
	l.archived(time.Now())
	l.writer = startWriterFrom(t, l.hosts, 20_000_000)
	<-time.After(20 * time.Second)
	lost := time.Now()
	l.lose(0, 1, 2)
	l.writer.stop()
	use(3, 6)
	began = time.Now()
	l.do("restore", "--yes-lose-writes", "lab")
	t.Logf("restore on new machines took %s", since(began))
	missing := l.writer.missing(l.writer.acknowledged())
	acks := l.writer.details(time.Time{})
	loss := time.Duration(0)
	if first := slices.IndexFunc(acks, func(a ack) bool { return slices.Contains(missing, key(a.key)) }); first >= 0 {
		loss = lost.Sub(acks[first].at)
	}
	t.Logf("restore on new machines: the writes of the last %s are lost (%d of %d)", loss.Round(time.Millisecond), len(missing), len(acks))
	if loss > mostLost {
		t.Errorf("the writes of %s are lost, more than those of %s", loss, mostLost)
	}
}

// lose destroys machines. All are frozen first, so that none has time to react.
func (l *life) lose(machines ...int) {
	for _, i := range machines {
		l.machines[i].SetFrozen(true)
	}
	for _, i := range machines {
		l.machines[i].Remove()
	}
}

// archived waits until the continuous backup has everything from before a time.
func (l *life) archived(before time.Time) {
	l.t.Helper()
	if _, err := l.etcdctl("", l.endpoints(3, 4, 5), "put", "archived", fmt.Sprint(before)); err != nil {
		l.t.Fatal(err)
	}
	eventually(l.t, time.Minute, "the continuous backup", func() error {
		out, err := l.muster(time.Minute, "backup", "list", "-o", "json")
		if err != nil {
			return err
		}
		var list struct{ Continuous []struct{ To time.Time } }
		unmarshal(l.t, out, &list)
		if n := len(list.Continuous); n == 0 || list.Continuous[n-1].To.Before(before) {
			return fmt.Errorf("it has %s", out)
		}
		return nil
	})
}

// keysOf are the keys that one member has, with or without a leader.
func (l *life) keysOf(host int) map[string]bool {
	l.t.Helper()
	out, err := l.etcdctl("", l.endpoint(host), "get", "--prefix", "life/", "--keys-only", "--consistency=s")
	if err != nil {
		l.t.Fatal(err)
	}
	keys := map[string]bool{}
	for k := range strings.FieldsSeq(out) {
		keys[k] = true
	}
	return keys
}

func medianOf(acks []ack) time.Duration {
	if len(acks) == 0 {
		return 0
	}
	took := make([]time.Duration, len(acks))
	for i, a := range acks {
		took[i] = a.took
	}
	slices.Sort(took)
	return took[len(took)/2]
}

// withBucket starts hosts, and returns them with an inventory that has a continuous backup.
func withBucket(t *testing.T, count int) (*life, *s3) {
	l := &life{hosts: up(t, count)}
	raw, err := os.ReadFile(l.inventory)
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(raw, &l.full); err != nil {
		t.Fatal(err)
	}
	store := startS3(t)
	keys := filepath.Join(l.state, "s3-keys")
	if err := os.WriteFile(keys, []byte("[default]\naws_access_key_id = id\naws_secret_access_key = secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l.full["backup"] = map[string]any{"to": "s3://backups/lab", "endpoint": store.endpoint, "credentials": keys, "every": "5s"}
	l.inventory = filepath.Join(l.state, "recovery.yaml")
	return l, store
}
