package overload

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
)

var measure = flag.Bool("overload.measure", false, "run TestMeasure, which needs root")

// inCgroup returns a program that runs binary in a new cgroup with a memory limit and without swap.
func inCgroup(t *testing.T, binary string, limit int64) string {
	t.Helper()
	groups, err := os.ReadFile("/proc/self/cgroup")
	must(t, err)
	parent, limitFile, swapFile := "/sys/fs/cgroup", "memory.max", "memory.swap.max"
	if version1 := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(groups); version1 != nil {
		parent, limitFile, swapFile = "/sys/fs/cgroup/memory"+string(version1[1]), "memory.limit_in_bytes", "memory.swappiness"
	}
	group, err := os.MkdirTemp(parent, "muster-test-")
	must(t, err)
	t.Cleanup(func() { wait.NoError(t, "remove the cgroup", func() error { return os.Remove(group) }) })
	must(t, os.WriteFile(filepath.Join(group, limitFile), fmt.Append(nil, limit), 0))
	must(t, os.WriteFile(filepath.Join(group, swapFile), []byte("0"), 0))
	launcher := filepath.Join(t.TempDir(), "launcher")
	must(t, os.WriteFile(launcher, fmt.Appendf(nil, "#!/bin/sh -e\necho $$ >%q/cgroup.procs\nexec %q \"$@\"\n", group, binary), 0o700))
	return launcher
}

func peakMemory(m *processes.Member) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.Command.Process.Pid))
	peak := regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(text)
	if peak == nil {
		<-m.Exited
		return m.Command.ProcessState.String()
	}
	kib, _ := strconv.Atoi(string(peak[1]))
	return fmt.Sprint("peak ", kib>>10, " MiB")
}

// underLoad runs clients with a connection each, and logs the latency of small updates meanwhile.
func underLoad(t *testing.T, m *processes.Member, clients int, load func(pb.KVClient) error) error {
	t.Helper()
	var kv []pb.KVClient
	for range clients + 1 {
		kv = append(kv, pb.NewKVClient(dial(t, m.ClientURL)))
	}
	var group errgroup.Group
	var ended, succeeded atomic.Int64
	start := time.Now()
	for _, client := range kv[1:] {
		group.Go(func() error {
			defer ended.Add(1)
			err := load(client)
			if err == nil {
				succeeded.Add(1)
			}
			return err
		})
	}
	var took []time.Duration
	group.Go(func() (err error) {
		for len(took) == 0 || err == nil && ended.Load() < int64(clients) {
			began := time.Now()
			err = put(t.Context(), kv[0], "small", 256)
			took = append(took, time.Since(began).Round(100*time.Microsecond))
			<-time.After(5 * time.Millisecond)
		}
		return err
	})
	err := group.Wait()
	slices.Sort(took)
	t.Logf("%d of %d clients served in %.1f s; %s; %d small updates: median %v, p99 %v",
		succeeded.Load(), clients, time.Since(start).Seconds(), peakMemory(m), len(took), took[len(took)/2], took[len(took)*99/100])
	return err
}

// TestMeasure fails if musterd does not serve a load. The results of etcd are only reported.
func TestMeasure(t *testing.T) {
	if !*measure {
		t.Skip("run make test-memory")
	}
	const keys, size = 16_000, 10_000
	lists := func(kv pb.KVClient) error {
		response, err := kv.Range(t.Context(), list())
		return complete(response, err, keys*size)
	}
	writes := func(kv pb.KVClient) (err error) {
		for i := 0; i < 10 && err == nil; i++ {
			err = put(t.Context(), kv, "large", 1_000_000)
		}
		return err
	}
	musterd, etcd := processes.Musterd(t), processes.Etcd(t)
	for _, load := range []struct {
		name    string
		clients int
		gib     int64
		run     func(pb.KVClient) error
	}{{"lists", 40, 1, lists}, {"lists", 12, 8, lists}, {"writes", 64, 8, writes}} {
		for _, server := range []struct {
			name, binary string
			flags        []string
		}{{"musterd", musterd, nil}, {"grpc-front", musterd, []string{"--client-front=grpc"}}, {"etcd", etcd, nil}} {
			t.Run(fmt.Sprintf("%s-%dGiB/%s", load.name, load.gib, server.name), func(t *testing.T) {
				m := processes.StartCluster(t, inCgroup(t, server.binary, load.gib<<30), 1, server.flags...).Members[0]
				fill(t, pb.NewKVClient(dial(t, m.ClientURL)), keys, size)
				if err := underLoad(t, m, load.clients, load.run); err != nil && server.binary == etcd {
					t.Log(err)
				} else {
					must(t, err)
				}
			})
		}
	}
}
