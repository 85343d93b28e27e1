package mvcc

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/blob"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/disk"
)

// rewriteCheck verifies a blob file before Pebble rewrites it. At a wrong checksum Pebble 2.1 would
// panic there, without naming the file.
type rewriteCheck struct {
	fs      vfs.FS
	damage  *damage
	current atomic.Pointer[pebble.BlobFileRewriteInfo] // there is one rewrite at a time
	// stuck is closed when a rewrite is held up for good. Pebble cannot be closed then.
	stuck chan struct{}
}

// begin is called with Pebble's lock, and must not read.
func (c *rewriteCheck) begin(rewrite pebble.BlobFileRewriteInfo) { c.current.Store(&rewrite) }

// created is called without that lock, before the input is read.
func (c *rewriteCheck) created(output pebble.BlobFileCreateInfo) {
	rewrite := c.current.Load()
	if rewrite == nil || rewrite.JobID != output.JobID || c.damage.onFatal == nil {
		return
	}
	path := c.fs.PathJoin(c.damage.dir, rewrite.Input.DiskFileNum.String()+".blob")
	if err := verifyBlobFile(c.fs, path); pebble.IsCorruptionError(err) {
		close(c.stuck)
		c.damage.onFatal(disk.Damaged(path, err))
		select {}
	}
}

// verifyBlobFile compares the checksums of all blocks.
func verifyBlobFile(fs vfs.FS, path string) (err error) {
	ctx := context.Background()
	file, err := fs.Open(path)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return errors.Join(err, file.Close())
	}
	defer func() { err = errors.Join(err, readable.Close()) }()
	reader, err := blob.NewFileReader(ctx, readable, blob.FileReaderOptions{})
	if err != nil {
		return err
	}
	index, err := reader.ReadIndexBlock(ctx, block.NoReadEnv, nil)
	if err != nil {
		return err
	}
	defer index.Release()

	// The layout of the index is that of Pebble's sstable/blob/blocks.go.
	const headerBytes, offsetsColumn = 4, 1
	var columns colblk.BlockDecoder
	columns.Init(index.BlockData(), headerBytes)
	offsets := colblk.DecodeColumn(&columns, offsetsColumn, columns.Rows()+1, colblk.DataTypeUint, colblk.DecodeUnsafeUints)
	var data []byte
	for i := range columns.Rows() {
		at, size := offsets.At(i), offsets.At(i+1)-offsets.At(i)
		data = append(data[:0], make([]byte, size)...)
		if err := readable.ReadAt(ctx, data, int64(at)); err != nil {
			return err
		}
		if err := block.ValidateChecksum(block.ChecksumTypeCRC32c, data, block.Handle{Offset: at, Length: size - block.TrailerLen}); err != nil {
			return err
		}
	}
	return nil
}
