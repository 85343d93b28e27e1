package snapshot

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestRecords(t *testing.T) {
	client := startEtcd(t)
	lease, err := client.Grant(t.Context(), 600)
	if err != nil {
		t.Fatal(err)
	}
	large := strings.Repeat("v", mappedBytes/2) // the file is opened several times
	var want []string
	for i := range 5 {
		want = append(want, fmt.Sprintf("a: %d bytes, revision %d, created 2, version %d, lease 0, deleted false", len(large), i+2, i+1))
	}
	want = append(want,
		fmt.Sprintf("b: 0 bytes, revision 7, created 7, version 1, lease %d, deleted false", lease.ID),
		"a: 0 bytes, revision 8, created 0, version 0, lease 0, deleted true")
	for _, op := range append(slices.Repeat([]clientv3.Op{clientv3.OpPut("a", large)}, 5), clientv3.OpPut("b", "", clientv3.WithLease(lease.ID)), clientv3.OpDelete("a")) {
		if _, err := client.Do(t.Context(), op); err != nil {
			t.Fatal(err)
		}
	}
	file := mustSave(t, Place{Dir: t.TempDir()}, client).Path
	var got []string
	err = Records(t.Context(), file, func(r Record) error {
		got = append(got, fmt.Sprintf("%s: %d bytes, revision %d, created %d, version %d, lease %d, deleted %v", r.Key, len(r.Value), r.Revision, r.CreateRevision, r.Version, r.Lease, r.Deleted))
		return nil
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v\nwant %q", got, err, want)
	}

	stop, calls := errors.New("stop"), 0
	if err := Records(t.Context(), file, func(Record) error { calls++; return stop }); err != stop || calls != 1 {
		t.Errorf("after an error of the caller: %d calls, %v", calls, err)
	}
	other := filepath.Join(t.TempDir(), "other")
	if err := os.WriteFile(other, []byte(large), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Records(t.Context(), other, nil); !errors.Is(err, ErrDatabase) {
		t.Errorf("another file: %v", err)
	}
}
