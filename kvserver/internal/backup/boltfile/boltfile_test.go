package boltfile

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func keyOf(i int) []byte { return fmt.Appendf(nil, "%017d", i) }

// bbolt is the reference: it checks the pages, finds every key, and deletes all of them.
func TestBboltUsesTheFile(t *testing.T) {
	const fullPage = pageSize - headerSize - elementSize - 17
	for _, c := range []struct{ keys, least, most int }{
		{0, 0, 0}, {1, 0, 0}, {5000, 0, 40}, {2000, 0, 9000}, {5, 1 << 19, 1 << 20},
		{2, fullPage, fullPage}, {fanOut + 1, fullPage, fullPage}, {fanOut + 2, fullPage, fullPage},
		{fanOut*(fanOut+2) + 1, fullPage, fullPage},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			valueOf := func(i int) []byte {
				return bytes.Repeat([]byte{byte(i)}, c.least+rand.New(rand.NewPCG(1, uint64(i))).IntN(c.most-c.least+1))
			}
			db := open(t, func(b *Builder) error {
				b.Bucket([]byte("keys"))
				for i := range c.keys {
					check(t, b.Put(keyOf(i), valueOf(i)))
				}
				b.Bucket([]byte("empty"))
				return nil
			})
			left := rand.New(rand.NewPCG(1, 2)).Perm(c.keys)
			for _, share := range []int{50, 2, 1, 1} {
				check(t, db.Update(func(tx *bbolt.Tx) error {
					for err := range tx.Check() {
						t.Error(err)
					}
					keys := tx.Bucket([]byte("keys"))
					if n := keys.Stats().KeyN; n != len(left) {
						t.Errorf("%d keys, want %d", n, len(left))
					}
					for _, i := range left[:len(left)/share] {
						if got := keys.Get(keyOf(i)); got == nil || !bytes.Equal(got, valueOf(i)) {
							return fmt.Errorf("key %d has another value", i)
						}
						check(t, keys.Delete(keyOf(i)))
					}
					left = left[len(left)/share:]
					return tx.Bucket([]byte("empty")).Put(keyOf(share), nil)
				}))
			}
		})
	}
}

func open(t *testing.T, content Content) *bbolt.DB {
	layout, err := Measure(content)
	check(t, err)
	var file bytes.Buffer
	check(t, layout.Write(&file, content))
	if int64(file.Len()) != layout.Size() {
		t.Errorf("%d bytes were written, and %d measured", file.Len(), layout.Size())
	}
	path := filepath.Join(t.TempDir(), "db")
	check(t, os.WriteFile(path, file.Bytes(), 0o600))
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	check(t, err)
	t.Cleanup(func() { check(t, db.Close()) })
	return db
}

func TestWrongContentIsRefused(t *testing.T) {
	keys := func(numbers ...int) Content {
		return func(b *Builder) (err error) {
			b.Bucket([]byte("keys"))
			for _, n := range numbers {
				err = b.Put(keyOf(n), make([]byte, pageSize))
			}
			return err
		}
	}
	if _, err := Measure(keys(2, 1)); err == nil {
		t.Error("keys out of order were accepted")
	}
	layout, err := Measure(keys(1))
	check(t, err)
	if err := layout.Write(io.Discard, keys(1, 2)); err == nil {
		t.Error("a content that was not measured was accepted")
	}
}
