package clusters

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"muster/provision"
	"muster/provision/archive"
)

// refusingBucket returns the section backup of an inventory. The bucket refuses the keys while the flag is set.
func (l *lab) refusingBucket(objects *s3mem.Backend, refuses *atomic.Bool) string {
	keys := filepath.Join(l.dir, "keys")
	const profile = "[default]\naws_access_key_id=a\naws_secret_access_key=b\n"
	if err := errors.Join(objects.CreateBucket("backups"), os.WriteFile(keys, []byte(profile), 0o600)); err != nil {
		l.t.Fatal(err)
	}
	handler := gofakes3.New(objects).Server()
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if refuses.Load() {
			http.Error(w, "<Error><Code>InvalidAccessKeyId</Code></Error>", http.StatusForbidden)
		} else {
			handler.ServeHTTP(w, r)
		}
	}))
	l.t.Cleanup(store.Close)
	return fmt.Sprintf("backup: {schedule: hourly, to: s3://backups/a, endpoint: %q, region: test, credentials: %s}\n", store.URL, keys)
}

func (l *lab) spans() []archive.Span {
	l.t.Helper()
	spans, err := provision.ListArchive(l.context(), l.cluster, l.opts, provision.ArchivePlace(l.cluster))
	if err != nil {
		l.fatal(err)
	}
	return spans
}

func TestEtcdSendsItsSnapshots(t *testing.T) {
	t.Parallel()
	for _, topology := range []string{"external", "stacked"} {
		t.Run(topology, func(t *testing.T) {
			t.Parallel()
			sendsSnapshots(t, topology)
		})
	}
}

func sendsSnapshots(t *testing.T, topology string) {
	l := newStackedLab(t, 1)
	var refuses atomic.Bool
	l.load("topology: " + topology + "\nserver: {binary: " + buildEtcd(t) + "}\n" + l.refusingBucket(s3mem.New(), &refuses))
	l.mustApply()
	l.mustBeDone()
	if spans, s := l.spans(), l.status().Backups; len(spans) != 1 || spans[0].Snapshots != 1 || s.Complete.IsZero() {
		t.Fatalf("after two runs of apply, the location has %+v, and status says %+v", spans, s)
	}

	l.sh(0, "cd /var/backups/muster && mv .test.controller-0.sent.json .test.sent.json")
	if s := l.status().Backups; s.Complete.IsZero() || len(s.Problems) > 0 {
		t.Errorf("with the record of an upload by 0.10.0: %+v", s)
	}

	l.put(0, "k1", "v")
	refuses.Store(true)
	if s := l.status(); len(s.Backups.Problems) != 1 || !strings.Contains(s.Backups.Problems[0], "cannot read") {
		t.Errorf("before the next upload: %+v", s.Backups)
	}
	l.sh(0, "systemctl start musterd-backup.service")
	if s := l.status(); !s.Healthy || len(s.Backups.Problems) != 1 || !strings.Contains(s.Backups.Problems[0], "correct the keys") {
		t.Errorf("after a failed upload: %+v", s.Backups)
	}
	const list = "ls /var/backups/muster"
	local := l.sh(0, list)
	if _, err := l.apply(); err == nil || !strings.Contains(err.Error(), "no snapshot can be sent") || l.sh(0, list) != local {
		t.Errorf("apply with refused keys: %v; the host had %s, and has %s", err, local, l.sh(0, list))
	}
	refuses.Store(false)
	l.mustApply()
	if s := l.status(); len(s.Backups.Problems) > 0 {
		t.Errorf("apply has not repaired %q", s.Backups.Problems)
	}

	l.put(0, "k2", "v")
	state, err := provision.SaveFromArchive(l.context(), l.cluster, l.opts,
		provision.ArchiveRequest{Place: provision.ArchivePlace(l.cluster), ForRestore: true})
	if err != nil {
		l.fatal(err)
	}
	l.restoreByDefault(state.File)
	l.mustHaveKeys("k1")
	if spans := l.spans(); len(spans) != 2 || len(archive.Candidates(spans, spans[1].To)) != 1 {
		t.Errorf("the restored cluster has not replaced the history: %+v", spans)
	}
	l.mustReset(provision.ResetOptions{Data: true})
	left := l.sh(0, "ls -A /usr/local/bin /var/backups/muster")
	if strings.Contains(left, "muster-send") || strings.Contains(left, ".sent.json") {
		t.Errorf("reset has left:\n%s", left)
	}
}

func TestChangeOfTheServerKeepsTheBackupLocation(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	backup, etcd := l.refusingBucket(s3mem.New(), new(atomic.Bool)), "server: {binary: "+buildEtcd(t)+"}\n"
	l.load(etcd + backup)
	l.mustApply()
	l.accepts(provision.Outage)
	for i, server := range []string{"", etcd} {
		l.put(0, fmt.Sprint("k", i), "v")
		l.load(server + backup)
		l.mustApply()
		l.mustBeDone()
		if _, err := os.Stat(l.hosts[0].Path("/usr/local/bin/muster-send")); (err == nil) != (server == etcd) {
			t.Errorf("with %q, the sender: %v", server, err)
		}
		if s := l.status(); len(s.Backups.Problems) > 0 || s.Backups.Complete.IsZero() {
			t.Errorf("with %q: %+v", server, s.Backups)
		}
	}
	l.mustHaveKeys("k0", "k1")
	spans := l.spans()
	newest, err := provision.SaveFromArchive(l.context(), l.cluster, l.opts,
		provision.ArchiveRequest{Place: provision.ArchivePlace(l.cluster)})
	if err != nil || len(spans) != 3 || newest.Cluster != l.status().ClusterID {
		t.Fatalf("the newest state of %+v is %+v (%v)", spans, newest, err)
	}
	var periodic []bool
	for _, span := range spans {
		state, err := provision.SaveFromArchive(l.context(), l.cluster, l.opts,
			provision.ArchiveRequest{Place: provision.ArchivePlace(l.cluster), History: span.History})
		if err != nil {
			t.Fatalf("history %s: %v", span.History, err)
		}
		periodic = append(periodic, state.Periodic)
	}
	if !slices.Equal(periodic, []bool{true, false, true}) {
		t.Errorf("the timelines are %+v", spans)
	}
}

func TestEmptiedLocationOfAnEtcdIsFilledAgain(t *testing.T) {
	t.Parallel()
	l, objects := newLab(t, 1), s3mem.New()
	l.load("server: {binary: " + buildEtcd(t) + "}\n" + l.refusingBucket(objects, new(atomic.Bool)))
	l.mustApply()
	if err := errors.Join(objects.ForceDeleteBucket("backups"), objects.CreateBucket("backups")); err != nil {
		t.Fatal(err)
	}
	if s := l.status(); s.Healthy || !s.Backups.Complete.IsZero() {
		t.Errorf("status says %+v", s.Backups)
	}
	l.mustApply()
	if s := l.status(); !s.Healthy || len(l.spans()) != 1 {
		t.Errorf("after apply, status says %+v", s.Backups)
	}
}
