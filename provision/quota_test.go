package provision

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/wait"
)

func TestFullQuotaEndsByItself(t *testing.T) {
	t.Parallel()
	for _, topology := range []string{"external", "stacked"} {
		t.Run(topology, func(t *testing.T) {
			t.Parallel()
			l := newStackedLab(t, 1)
			l.load("topology: " + topology + "\nserver: {flags: {quota-backend-bytes: 1000000}}\n")
			l.mustApply()
			client := l.client(0)
			put := func(size int) error {
				_, err := client.Put(l.context(), "k", strings.Repeat("v", size))
				return err
			}
			l.put(0, "k", strings.Repeat("v", 850_000))
			l.put(0, "k", "small")
			if s := l.status(); !s.Healthy || !slices.ContainsFunc(s.Findings, func(f Finding) bool { return f.Code == "quota-almost-full" }) {
				t.Errorf("at 85%% of the quota: %+v", s)
			}
			for _, size := range []int{200_000, 1} {
				if err := put(size); !errors.Is(err, rpctypes.ErrNoSpace) {
					t.Fatalf("a put of %d bytes: %v", size, err)
				}
			}
			written, err := client.Txn(l.context()).Then(clientv3.OpPut("compact_rev_key", "3")).Commit()
			if err == nil {
				_, err = client.Compact(l.context(), written.Header.Revision)
			}
			if err != nil {
				t.Fatal(err)
			}
			wait.NoError(t, "writes resume", func() error { return put(200_000) })
		})
	}
}
