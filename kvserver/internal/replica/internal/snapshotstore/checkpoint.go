package snapshotstore

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// checkpoint is the stream of a snapshot that is sent. Its files do not change, and Close removes them.
type checkpoint struct {
	files   vfs.FS
	dir     string
	content []packedFile
	stream  io.ReadCloser
}

func openCheckpoint(files vfs.FS, dir string) (*checkpoint, error) {
	content, err := listFiles(files, dir, "")
	if err != nil {
		return nil, fmt.Errorf("list the checkpoint %s: %w", dir, err)
	}
	stream, err := packFrom(files, dir, content, 0)
	return &checkpoint{files, dir, content, stream}, err
}

func (c *checkpoint) Read(p []byte) (int, error) { return c.stream.Read(p) }

// ResumeAt makes Read continue at an offset from the beginning.
func (c *checkpoint) ResumeAt(offset int64) error {
	_ = c.stream.Close() // a pipe
	stream, err := packFrom(c.files, c.dir, c.content, offset)
	if err != nil {
		return fmt.Errorf("read the checkpoint %s from byte %d: %w", c.dir, offset, err)
	}
	c.stream = stream
	return nil
}

func (c *checkpoint) Close() error {
	return errors.Join(c.stream.Close(), c.files.RemoveAll(c.dir))
}
