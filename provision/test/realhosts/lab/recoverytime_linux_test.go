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

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/kvserver/test/support/writer"
	"muster/pki"
	"muster/provision/etcdclient"
	"muster/provision/test/support/testenv"
)

var mib = flag.Int("lab.mib", 0, "size of the store in TestTimeToRecover, in MiB")

const largeSettings = `server: {flags: {quota-backend-bytes: %d}}
backup: {to: s3://backups/lab, endpoint: "%s", credentials: s3-keys, every: 5s}`

// TestTimeToRecover times what an operator runs on a large cluster, and then etcd's procedure by hand.
// The times are reported, not enforced.
func TestTimeToRecover(t *testing.T) {
	if *mib == 0 {
		t.Skip("make bench-size runs it")
	}
	etcd := testenv.Program(t, "etcd")
	l := up(t, 3)
	l.workstation.Write("s3-keys", "[default]\naws_access_key_id = id\naws_secret_access_key = secret\n")
	l.workstation.Must(`echo "$1" >>inventory.yaml`, fmt.Sprintf(largeSettings, *mib<<21+1<<30, startS3(t).endpoint))
	_, err := l.muster(5*time.Minute, "apply", "--yes")
	l.check(err)
	l.fillWithPods(*mib << 20)
	filled, file := time.Now(), filepath.Join(l.state, "large.db")
	l.archived(filled)
	want := l.countPods()
	w := writer.Start(t, 100*time.Millisecond, writer.Reconnecting(time.Second, l.connectToAll))
	measure := func(name string, do func()) {
		w.Await(1)
		w.TakeOutage()
		took := timed(do)
		w.Await(1)
		pause := w.TakeOutage().Length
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

func (h *hosts) connectToAll() (*clientv3.Client, error) {
	ca, pair, err := pki.OpenClient(filepath.Join(h.state, "pki"))
	if err != nil {
		return nil, err
	}
	config, err := etcdclient.TLS(ca, pair)
	if err != nil {
		return nil, err
	}
	return clientv3.New(clientv3.Config{Endpoints: strings.Split(h.endpoints(), ","), TLS: config, Logger: zap.NewNop()})
}

// archived waits until the continuous backup has everything from before a time.
func (h *hosts) archived(before time.Time) {
	h.t.Helper()
	if _, err := h.etcdctl("", h.endpoints(), "put", "archived", fmt.Sprint(before)); err != nil {
		h.t.Fatal(err)
	}
	eventually(h.t, time.Minute, "the continuous backup", func() error {
		out, err := h.muster(time.Minute, "backup", "list", "-o", "json")
		if err != nil {
			return err
		}
		var list struct{ Continuous []struct{ To time.Time } }
		unmarshal(h.t, out, &list)
		if n := len(list.Continuous); n == 0 || list.Continuous[n-1].To.Before(before) {
			return fmt.Errorf("it has %s", out)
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
