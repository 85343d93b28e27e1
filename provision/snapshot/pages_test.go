package snapshot

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
)

func TestLoopOfPages(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{PageSize: 4096, NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	db.Update(func(tx *bbolt.Tx) error {
		tx.CreateBucket([]byte("meta"))
		keys, err := tx.CreateBucket([]byte("key"))
		for i := range byte(50) {
			keys.Put([]byte{i}, make([]byte, 1000))
		}
		return err
	})
	var branch uint64
	db.View(func(tx *bbolt.Tx) error { branch = uint64(tx.Bucket([]byte("key")).Root()); return nil })
	db.Close()
	if summed, err := CheckReadable(t.Context(), path); summed || err != nil {
		t.Fatalf("the intact file: %t, %v", summed, err)
	}
	content, _ := os.ReadFile(path)
	binary.NativeEndian.PutUint64(content[branch*4096+headerBytes+8:], branch)
	os.WriteFile(path, content, 0o600)
	if _, err := CheckReadable(t.Context(), path); !errors.Is(err, ErrDatabase) {
		t.Errorf("without a checksum: %v", err)
	}
	sum := sha256.Sum256(content)
	os.WriteFile(path, append(content, sum[:]...), 0o600)
	if _, err := Check(t.Context(), path); !errors.Is(err, ErrDatabase) {
		t.Errorf("with a checksum: %v", err)
	}
}
