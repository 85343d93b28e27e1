package snapshot

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"go.etcd.io/bbolt"

	"muster/provision/hint"
)

// CheckReadable verifies that Records can read a snapshot, or a copy of etcd's database file, and
// reports whether the file has a checksum. It needs little memory.
func CheckReadable(ctx context.Context, path string) (summed bool, err error) {
	info, err := os.Stat(path)
	if summed = err != nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size()%4096 != 0; summed {
		if err := CheckSum(ctx, path); err != nil {
			return true, err
		}
	}
	if err = viewAny(path, checkPages); errors.Is(err, ErrDatabase) {
		err = hint.Add(err, "use a complete file that muster backup or etcdctl snapshot save has written")
	}
	return summed, err
}

// The layout of bbolt's pages. The headers of a page, of an element and of a bucket have one size.
const (
	headerBytes          = 16
	branchPage, leafPage = 1, 2
	bucketElement        = 1
)

// checkPages verifies that the pages form a tree. bbolt, also its own check, follows a loop of
// pages until the stack or the memory is exhausted, and no recover catches that.
func checkPages(tx *bbolt.Tx) error {
	file, err := os.Open(tx.DB().Path())
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	size := int64(tx.DB().Info().PageSize)
	seen := make([]bool, info.Size()/size)
	for todo := []uint64{uint64(tx.Cursor().Bucket().Root())}; len(todo) > 0; {
		id := todo[len(todo)-1]
		if id >= uint64(len(seen)) {
			return fmt.Errorf("page %d is beyond the end of the file", id)
		}
		if seen[id] {
			return fmt.Errorf("page %d is referenced twice", id)
		}
		seen[id] = true
		children, err := childPages(file, int64(id)*size)
		if err != nil {
			return fmt.Errorf("page %d: %w", id, err)
		}
		todo = append(todo[:len(todo)-1], children...)
	}
	return nil
}

func childPages(file *os.File, page int64) (children []uint64, err error) {
	read := func(at, length int64) []byte {
		content := make([]byte, length)
		if err == nil {
			_, err = file.ReadAt(content, at)
		}
		return content
	}
	order, header := binary.NativeEndian, read(page, headerBytes)
	kind, count := order.Uint16(header[8:]), int64(order.Uint16(header[10:]))
	if err == nil && kind != leafPage && (kind != branchPage || count == 0) {
		return nil, errors.New("it is neither a branch nor a leaf")
	}
	elements := read(page+headerBytes, count*headerBytes)
	for i := range count {
		element := elements[i*headerBytes:]
		if kind == branchPage {
			children = append(children, order.Uint64(element[8:]))
		} else if order.Uint32(element)&bucketElement != 0 {
			bucket := page + (1+i)*headerBytes + int64(order.Uint32(element[4:])) + int64(order.Uint32(element[8:]))
			if root := order.Uint64(read(bucket, headerBytes)); root != 0 {
				children = append(children, root)
			} else if order.Uint16(read(bucket+headerBytes, headerBytes)[8:]) != leafPage {
				return nil, errors.New("an inline bucket is not a leaf")
			}
		}
	}
	return children, err
}
