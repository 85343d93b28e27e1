package test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"muster/provision/maintenance/verify"
	"muster/provision/simulated"
)

// haltingStore is an S3 store that can halt an upload.
type haltingStore struct {
	http.Handler
	// halted passes on a channel for an upload that has arrived, if the test waits for one. The
	// store continues when that channel says whether to keep the object.
	halted chan chan bool
}

// ServeHTTP implements http.Handler.
func (s *haltingStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPut {
		content, err := io.ReadAll(r.Body)
		if err != nil {
			return // the member was killed earlier
		}
		r.Body = io.NopCloser(bytes.NewReader(content))
		keep := make(chan bool)
		select {
		case s.halted <- keep:
			if !<-keep {
				http.Error(w, "the upload was lost", http.StatusServiceUnavailable)
				return
			}
		default:
		}
	}
	s.Handler.ServeHTTP(w, r)
}

// killedUploading kills the leader while it uploads a part of the continuous backup. The store
// keeps the part or loses it. The next leader continues, no part is deleted, and a restore has
// every acknowledged write.
func (w *workstation) killedUploading(t *testing.T) {
	random := w.random(t)
	objects := s3mem.New()
	if err := objects.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	store := &haltingStore{gofakes3.New(objects).Server(), make(chan chan bool)}
	server := httptest.NewServer(store)
	t.Cleanup(server.Close)
	c := simulatedCluster(t)
	keys := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keys, []byte("[default]\naws_access_key_id = muster\naws_secret_access_key = secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	inventory, err := os.ReadFile(c.Inventory)
	if err == nil {
		err = os.WriteFile(c.Inventory, fmt.Appendf(inventory, "backup: {to: s3://backups/practice, endpoint: %s, every: 1s, credentials: %s}\n", server.URL, keys), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.mustApply(t, c.Inventory)
	l := loadOf(t, c)
	listed := func() map[string]bool {
		found, err := objects.ListBucket("backups", nil, gofakes3.ListBucketPage{})
		if err != nil {
			t.Fatal(err)
		}
		names := map[string]bool{}
		for _, o := range found.Contents {
			names[o.Key] = true
		}
		return names
	}
	for range (*kills + 9) / 10 {
		var keep chan bool
		select {
		case keep = <-store.halted:
		case <-time.After(time.Minute):
			t.Fatal("no member uploads the backup")
		}
		before := listed()
		leader := l.leader(t, c)
		if out, status := leader.Console(t.Context(), "systemctl kill -s KILL musterd.service"); status != 0 {
			t.Fatal(out)
		}
		isKept := random.IntN(2) == 0
		t.Logf("killed %s during an upload; kept %t", leader.Name(), isKept)
		keep <- isKept
		l.Await(10)
		now := listed()
		for name := range before {
			if !now[name] {
				t.Errorf("%s was deleted", name)
			}
		}
	}
	l.MustBeIn(l.client)
	want := int64(len(l.Acknowledged()))
	for deadline := time.Now().Add(time.Minute); ; <-time.After(time.Second) {
		var found verify.Result
		out, err := w.command("backup", "verify", "-f", c.Inventory, "--binary-dir", w.programs, "-o", "json").Output() // fails until there is a backup
		if err == nil {
			err = json.Unmarshal(out, &found)
		}
		if found.Compared && int64(found.Keys) >= want {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the backup has %d keys, and %d were written (compared: %t): %v\n%s", found.Keys, want, found.Compared, err, out)
		}
	}
}

// leader returns the host whose member leads.
func (l *load) leader(t *testing.T, c *simulated.Cluster) *simulated.Host {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-time.After(10 * time.Millisecond) {
		for _, h := range c.Hosts {
			status, err := l.client.Status(t.Context(), fmt.Sprintf("https://%s:%d", h.Address(), h.Ports().Client))
			if err == nil && status.Leader == status.Header.MemberId {
				return h
			}
		}
	}
	t.Fatal("no member leads")
	return nil
}
