package restore

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"

	"muster/kvserver/test/support/tier"
)

func TestDefragmentedSizeIsThatOfEtcd(t *testing.T) {
	tier.Slow(t)
	for _, valueBytes := range []int{100, 1500, 2100, 30_000} {
		path := filepath.Join(t.TempDir(), "db")
		be := backend.NewDefaultBackend(zap.NewNop(), path)
		tx := be.BatchTx()
		tx.LockOutsideApply()
		tx.UnsafeCreateBucket(schema.Key)
		for i := range 8_000_000 / valueBytes {
			tx.UnsafePut(schema.Key, fmt.Appendf(nil, "%017d", i), make([]byte, valueBytes))
		}
		tx.Unlock()
		be.ForceCommit()
		err := be.Defrag()
		want := be.Size()
		err = errors.Join(err, be.Close())
		got, failed := defragmentedSize(path)
		if err := errors.Join(err, failed); err != nil || got < want*99/100 || got > want*101/100 {
			t.Errorf("with values of %d bytes: %d, and etcd has %d; %v", valueBytes, got, want, err)
		}
	}
}
