package main

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"muster/pki"
	"muster/provision"
	"muster/provision/member"
)

var topKeys = flag.Int("top.keys", 0, "measure muster top on a store with so many keys")

const (
	measuredValue  = 500 // bytes
	measuredRounds = 5
	measuredPause  = 5 * time.Millisecond // between two puts
)

// TestMeasureTop reports the time and the memory of top, and how long puts take with and without it.
func TestMeasureTop(t *testing.T) {
	if *topKeys == 0 {
		t.Skip("make bench-top runs it")
	}
	w := newWorkstation(t)
	file := w.hosts(t)
	members := w.mustApply(t, file).Status.Members
	leader := members[slices.IndexFunc(members, func(m provision.MemberStatus) bool { return m.Leader })]
	ca, pair, err := pki.OpenClient(filepath.Join(filepath.Dir(file), "practice-pki"))
	if err != nil {
		t.Fatal(err)
	}
	config, err := member.TLS(ca, pair)
	if err != nil {
		t.Fatal(err)
	}
	client, err := member.Connect(leader.Endpoint, config, new(net.Dialer).DialContext)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	fillWithPods(t, client)
	saved := saveSnapshot(t, client)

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

func fillWithPods(t *testing.T, client *clientv3.Client) {
	const batch = 128
	filling, ctx := errgroup.WithContext(t.Context())
	filling.SetLimit(4)
	for first := 0; first < *topKeys; first += batch {
		filling.Go(func() error {
			var puts []clientv3.Op
			for i := first; i < min(first+batch, *topKeys); i++ {
				value := incompressible(measuredValue/2) + strings.Repeat("v", measuredValue/2)
				puts = append(puts, clientv3.OpPut(fmt.Sprintf("/registry/pods/team-%d/web-%08x", i/1000, uint32(i)*2654435761), value))
			}
			_, err := client.Txn(ctx).Then(puts...).Commit()
			return err
		})
	}
	if err := filling.Wait(); err != nil {
		t.Fatal(err)
	}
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
