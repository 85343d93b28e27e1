package faults

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
)

// TestReleasesReadBlobFiles sends a store with blob files to a member of an earlier release, and then
// starts that release on the data directory of the present one.
func TestReleasesReadBlobFiles(t *testing.T) {
	const builtForOtherTests = "0.2.0"
	for i, release := range releases {
		if i > 0 && release.version != builtForOtherTests && !*everyRelease {
			continue
		}
		t.Run(release.commit[:7], func(t *testing.T) { readBlobFiles(t, processes.Released(t, release.commit)) })
	}
}

func readBlobFiles(t *testing.T, old string) {
	const keys = 300
	value := func(i int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%05d", i), 1000) }
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c := startClusterWith(t, old, 3, 500*time.Millisecond, "--snapshot-count", "20", "--snapshot-catchup-entries", "1")
	restart := func(m *processes.Member, binary string) {
		c.Signal(m, syscall.SIGTERM)
		<-m.Exited
		c.Binary = binary
		c.Start(m)
		c.awaitRead(m)
	}
	hasBlobFiles := func(m *processes.Member) bool {
		files, _ := filepath.Glob(filepath.Join(m.Dir, "kv", "store-*", "*.blob")) // the pattern is valid
		return len(files) > 0
	}
	behind, upgraded := c.Members[0], c.Members[1:]
	for _, m := range upgraded {
		restart(m, processes.Musterd(t, plantTags...))
	}
	c.Kill(behind)
	kv := pb.NewKVClient(c.dialOnce(upgraded[0]))
	for i := range 2 * keys {
		wait.NoError(t, "a large value is written", func() error {
			_, err := kv.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "%05d", i%keys), Value: value(i)})
			return err
		})
	}
	c.Binary = old
	c.Start(behind)
	c.awaitRead(behind)
	for _, m := range upgraded {
		if !hasBlobFiles(m) {
			t.Fatalf("%s has no blob files", m.Name)
		}
	}
	// The receiver may have merged its blob files into tables already. A snapshot replaces the first store.
	wait.Eventually(t, "the installation of a snapshot", func() bool {
		first, _ := filepath.Glob(filepath.Join(behind.Dir, "kv", "store-000001")) // the pattern is valid
		return len(first) == 0
	})
	restart(upgraded[1], old)

	for _, m := range c.Members {
		conn := c.dialOnce(m)
		if _, err := pb.NewMaintenanceClient(conn).Defragment(ctx, &pb.DefragmentRequest{}); err != nil {
			t.Fatal(err)
		}
		var list *pb.RangeResponse
		wait.NoError(t, "the values are read", func() (err error) {
			list, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("0"), RangeEnd: []byte("1")})
			return err
		})
		if len(list.Kvs) != keys {
			t.Fatalf("%s has %d keys", m.Name, len(list.Kvs))
		}
		for i, kv := range list.Kvs {
			if !bytes.Equal(kv.Value, value(keys+i)) {
				t.Fatalf("%s has a wrong value for %s", m.Name, kv.Key)
			}
		}
	}
	c.MustRun()
}
