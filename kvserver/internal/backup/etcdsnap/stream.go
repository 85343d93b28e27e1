package etcdsnap

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"

	"go.etcd.io/etcd/server/v3/storage/backend"

	"muster/kvserver/internal/backup/boltfile"
	"muster/kvserver/internal/base/progress"
	"muster/kvserver/internal/store/machine"
)

// Stream is the database of an image, without its checksum. It is produced while it is written,
// with little memory and no disk space.
type Stream struct {
	layout  boltfile.Layout
	content boltfile.Content
}

// NewStream measures the image, without reading its values. The image and the context must last until the stream
// is written.
func NewStream(ctx context.Context, image *machine.Image) (*Stream, error) {
	with := func(keys func(context.Context, *machine.Image, sink) error) boltfile.Content {
		return func(b *boltfile.Builder) error {
			to := boltSink{b}
			if err := contents(image, to, func() error { return keys(ctx, image, to) }); err != nil {
				return err
			}
			return v2(image, to)
		}
	}
	layout, err := boltfile.Measure(with(blankHistory))
	if err != nil {
		return nil, fmt.Errorf("create a snapshot: %w", err)
	}
	return &Stream{layout, with(history)}, nil
}

// Size is the number of bytes that Write writes.
func (s *Stream) Size() int64 { return s.layout.Size() }

// Write writes the database.
func (s *Stream) Write(to io.Writer) error { return s.layout.Write(to, s.content) }

// Write writes an image as "etcdctl snapshot save" would save it.
func Write(ctx context.Context, image *machine.Image, to io.Writer) error {
	stream, err := NewStream(ctx, image)
	if err != nil {
		return err
	}
	return withChecksum(io.MultiWriter(to, progress.Begin(ctx, "writing the snapshot", stream.Size())), stream.Write)
}

func withChecksum(to io.Writer, write func(io.Writer) error) error {
	sum := sha256.New()
	if err := write(io.MultiWriter(to, sum)); err != nil {
		return err
	}
	_, err := to.Write(sum.Sum(nil))
	return err
}

type boltSink struct{ *boltfile.Builder }

func (s boltSink) bucket(b backend.Bucket) error { s.Bucket(b.Name()); return nil }
func (s boltSink) put(key, value []byte) error   { return s.Put(key, value) }
