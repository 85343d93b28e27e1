package clusters

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/wait"
	"muster/provision"
	"muster/provision/hint"
)

func TestFullQuotaEndsByItself(t *testing.T) {
	t.Parallel()
	for _, topology := range []string{"external", "stacked"} {
		t.Run(topology, func(t *testing.T) {
			t.Parallel()
			l := newStackedLab(t, 1)
			l.load("topology: " + topology + "\nlimitGrowth: false\nserver: {flags: {quota-backend-bytes: 1000000, compact-near-quota: false}}\n")
			l.mustApply()
			client := l.client(0)
			put := func(size int) error {
				_, err := client.Put(l.context(), "k", strings.Repeat("v", size))
				return err
			}
			l.put(0, "k", strings.Repeat("v", 850_000))
			l.put(0, "k", "small")
			if s := l.status(); !s.Healthy || !slices.ContainsFunc(s.Findings,
				func(f provision.Finding) bool { return f.Code == "quota-almost-full" }) {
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

func TestQuotaIsNotLoweredBelowTheData(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.load("quota: 8MiB\n")
	l.mustApply()
	for _, key := range []string{"a", "b"} {
		l.put(0, key, strings.Repeat("v", 850_000))
	}
	l.load("quota: 1MiB\n")
	if _, err := provision.Apply(l.context(), l.cluster, l.opts); err == nil ||
		!strings.Contains(err.Error(), "would refuse writes with a quota of 1.0 MiB") {
		t.Fatalf("error %v", err)
	}
	l.put(0, "c", "still writable")
	l.load("quota: 4MiB\n")
	if got := l.mustApply().Status.Members[0].Quota; got != 4<<20 {
		t.Errorf("the quota is %d", got)
	}
}

func TestApplyNamesTheDisarmOfAnEtcd(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	etcd := "server: {binary: " + buildEtcd(t) + "}\n"
	l.load(etcd + "quota: 2MiB\n")
	l.mustApply()
	client := l.client(0)
	l.await("the quota is full", func() bool {
		_, err := client.Put(l.context(), "k", strings.Repeat("v", 500_000))
		return errors.Is(err, rpctypes.ErrNoSpace)
	})
	l.load(etcd + "quota: 64MiB\n")
	if _, err := l.apply(); err == nil || strings.Contains(err.Error(), "timeout") || !strings.Contains(hint.Of(err), "alarm disarm") {
		t.Fatalf("%v (%s)", err, hint.Of(err))
	}
	if _, err := l.client(0).AlarmDisarm(l.context(), &clientv3.AlarmMember{}); err != nil {
		t.Fatal(err)
	}
	l.mustApply()
}
