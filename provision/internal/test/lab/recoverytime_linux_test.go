package lab

import (
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/provision/internal/test/testenv"
)

var mib = flag.Int("lab.mib", 0, "size of the store in TestTimeToRecover, in MiB")

// TestTimeToRecover times what an operator runs on a large cluster, and then etcd's procedure by hand.
// The times are reported, not enforced.
func TestTimeToRecover(t *testing.T) {
	if *mib == 0 {
		t.Skip("make bench-size runs it")
	}
	etcd := testenv.Program(t, "etcd")
	l, _ := withBucket(t, 3)
	l.inventoryOf(3, map[string]any{"quota-backend-bytes": *mib<<21 + 1<<30})
	l.do("apply", "--yes")
	l.fillWithPods(*mib << 20)
	filled, file := time.Now(), filepath.Join(l.state, "large.db")
	l.archived(filled)
	want := l.countPods()
	w := startPacedWriter(t, l.hosts, 1, 100*time.Millisecond)
	measure := func(name string, do func()) {
		w.awaitWrite()
		w.begin()
		took := timed(do)
		w.awaitWrite()
		pause, _ := w.end()
		t.Logf("%d MiB: %s: %.1f s, no writes for %.1f s", *mib, name, took.Seconds(), pause.Seconds())
		if got := l.countPods(); got != want {
			t.Fatalf("after %s there are %d Pods, want %d", name, got, want)
		}
	}
	muster := func(args ...string) func() {
		return func() {
			_, err := l.muster(30*time.Minute, args...)
			l.check(err)
		}
	}
	measure("status", muster("status"))
	measure("backup", muster("backup", file))
	measure("restore FILE", muster("restore", file, "--yes-lose-writes", "lab"))
	measure("restore --at", muster("restore", "--at", filled.Format(time.RFC3339Nano), "--yes-lose-writes", "lab"))

	l.copyToAll(etcd, "/var/tmp/etcd")
	l.byHand("install")
	measure("by hand", func() {
		l.copyToAll(file, "/var/tmp/etcd.db")
		for _, step := range []string{"unpack", "stop", "start"} {
			l.byHand(step)
		}
	})
}

func (w *writer) awaitWrite() {
	asked := time.Now()
	eventually(w.t, time.Minute, "a write", func() error {
		if len(w.details(asked)) == 0 {
			return errors.New("none is acknowledged")
		}
		return nil
	})
}

//go:embed testdata/byhand.sh
var byHandScript string

func (h *hosts) byHand(step string) {
	var peers []string
	for i, name := range h.names {
		peers = append(peers, fmt.Sprintf("%s=https://%s:2380", name, h.address(i)))
	}
	h.withEach(byHandScript, "ssh", func(i int) []string {
		return []string{h.names[i], "sudo sh -s", step, h.names[i], h.address(i), strings.Join(peers, ",")}
	})
}

func (h *hosts) copyToAll(file, target string) {
	h.withEach("", "scp", func(i int) []string { return []string{file, h.names[i] + ":" + target} })
}

// withEach runs ssh or scp for all hosts at once.
func (h *hosts) withEach(stdin, program string, args func(host int) []string) {
	failed := make([]error, len(h.names))
	var all sync.WaitGroup
	for i := range h.names {
		all.Go(func() {
			_, failed[i] = h.try(30*time.Minute, stdin, program, append([]string{"-F", filepath.Join(h.state, "ssh_config")}, args(i)...)...)
		})
	}
	all.Wait()
	h.check(errors.Join(failed...))
}
