package etcdsnap

import (
	"context"
	"fmt"
	"hash/crc32"

	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/schema"

	"muster/kvserver/internal/store/machine"
)

// Hash is the answer to etcd's Hash: over everything a snapshot of the image
// would hold, but for what etcd leaves out because members may differ in it.
// An etcd that was given the same content has the same hash.
func Hash(ctx context.Context, image *machine.Image) (uint32, error) {
	h := &hasher{}
	err := contents(image, h, func() (err error) {
		h.sum, err = image.SumChanges(ctx, h.sum)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("hash the database: %w", err)
	}
	return h.sum, nil
}

type hasher struct {
	sum  uint32
	name []byte // of the present bucket
}

func (h *hasher) write(p []byte) { h.sum = crc32.Update(h.sum, crc32.MakeTable(crc32.Castagnoli), p) }

func (h *hasher) bucket(b backend.Bucket) error {
	h.name = b.Name()
	h.write(h.name)
	return nil
}

func (h *hasher) put(key, value []byte) error {
	if !schema.DefaultIgnores(h.name, key) {
		h.write(key)
		h.write(value)
	}
	return nil
}
