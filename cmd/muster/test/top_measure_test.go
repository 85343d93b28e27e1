package test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"muster/pki"
	"muster/provision"
	"muster/provision/etcdclient"
)

var topKeys = flag.Int("top.keys", 0, "measure muster top on a store with so many keys")

const (
	measuredValue  = 500 // bytes
	measuredRounds = 3
	measuredPause  = 5 * time.Millisecond // between two puts
)

// TestMeasureTop reports the time and the memory of top, and how long puts take with and without it.
func TestMeasureTop(t *testing.T) {
	if *topKeys == 0 {
		t.Skip("make bench-top runs it")
	}
	w := newWorkstation(t)
	file := w.hosts(t)
	saved := snapshotOfPods(t)
	w.run(t, "restore", saved, "-f", file, "--yes-lose-writes", "practice", "--bump-revision", "0", "--binary-dir", w.programs, "--timeout", "10m")
	members := w.mustApply(t, file).Status.Members
	leader := members[slices.IndexFunc(members, func(m provision.MemberStatus) bool { return m.Leader })]
	ca, pair, err := pki.OpenClient(filepath.Join(filepath.Dir(file), "practice-pki"))
	if err != nil {
		t.Fatal(err)
	}
	config, err := etcdclient.TLS(ca, pair)
	if err != nil {
		t.Fatal(err)
	}
	client, err := etcdclient.Connect("", leader.Endpoint, config, new(net.Dialer).DialContext)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	var alone, beside []time.Duration
	for range measuredRounds {
		var took time.Duration
		beside = append(beside, putsDuring(t, client, func() { took = w.measureTop(t, "cluster", "-f", file, "--interval", "100ms") })...)
		alone = append(alone, putsDuring(t, client, func() { <-time.After(took) })...)
	}
	for name, times := range map[string][]time.Duration{"without top": alone, "during top": beside} {
		slices.Sort(times)
		at := func(percent int) time.Duration { return times[(len(times)-1)*percent/100].Round(10 * time.Microsecond) }
		t.Logf("%d puts %s: median %v, 99th percentile %v, longest %v", len(times), name, at(50), at(99), at(100))
	}
	for range measuredRounds {
		w.measureTop(t, "snapshot", saved)
	}
}

// snapshotOfPods writes the file itself, which is much faster than a million puts.
func snapshotOfPods(t *testing.T) string {
	const batch = 10_000
	path := filepath.Join(t.TempDir(), "pods.db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	for first := 0; first < *topKeys && err == nil; first += batch {
		err = db.Update(func(tx *bbolt.Tx) error {
			_, noMeta := tx.CreateBucketIfNotExists(schema.Meta.Name())
			keys, err := tx.CreateBucketIfNotExists(schema.Key.Name())
			for i := first; i < min(first+batch, *topKeys) && err == nil; i++ {
				revision, value := int64(i+2), incompressible(measuredValue/2)+strings.Repeat("v", measuredValue/2)
				key := fmt.Sprintf("/registry/pods/team-%d/web-%08x", i/1000, uint32(i)*2654435761)
				record, _ := proto.Marshal(&mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), CreateRevision: revision, ModRevision: revision, Version: 1})
				keys.FillPercent = 0.9 // as in etcd
				err = keys.Put(mvcc.RevToBytes(mvcc.Revision{Main: revision}, mvcc.NewRevBytes()), record)
			}
			return errors.Join(noMeta, err)
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.Create(path + ".snapshot")
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.New()
	err = db.View(func(tx *bbolt.Tx) error {
		_, err := tx.WriteTo(io.MultiWriter(file, sum))
		return err
	})
	_, unwritten := file.Write(sum.Sum(nil))
	if err := errors.Join(err, unwritten, file.Close(), db.Close(), os.Remove(path)); err != nil {
		t.Fatal(err)
	}
	return file.Name()
}

// putsDuring returns the times of the puts of one client.
func putsDuring(t *testing.T, client *clientv3.Client, work func()) (times []time.Duration) {
	ctx, stop := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	writing.Go(func() {
		for ; ctx.Err() == nil; <-time.After(measuredPause) {
			begun := time.Now()
			if _, err := client.Put(t.Context(), "/registry/pods/team-0/web-00000000", incompressible(measuredValue)); err != nil {
				t.Error(err)
				return
			}
			times = append(times, time.Since(begun))
		}
	})
	work()
	stop()
	writing.Wait()
	return times
}

// measureTop reads the peak of the memory from /proc: that of getrusage includes the parent's.
func (w *workstation) measureTop(t *testing.T, source string, args ...string) time.Duration {
	cmd, begun := w.command(append([]string{"top", "-o", "json"}, args...)...), time.Now()
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	process, err := procfs.NewProc(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	var peak uint64
	for status, err := process.NewStatus(); err == nil && status.VmHWM > 0; status, err = process.NewStatus() {
		peak = status.VmHWM
		<-time.After(20 * time.Millisecond)
	}
	var u provision.Usage
	if err := cmd.Wait(); err != nil || json.Unmarshal(out.Bytes(), &u) != nil || u.Keys != int64(*topKeys) {
		t.Fatalf("%v, %d keys\n%s", err, u.Keys, &errs)
	}
	took := time.Since(begun)
	t.Logf("%s: %d keys in %.1f s and %d MiB; processor time of muster %.1f s", source, u.Keys, took.Seconds(), peak>>20, (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds())
	return took
}
