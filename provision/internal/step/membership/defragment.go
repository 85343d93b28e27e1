package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/hint"
	"muster/provision/internal/engine"
)

// defragmentLimit is enough for the largest database on a slow disk.
const defragmentLimit = 30 * time.Minute

// CheckCopyRoom returns an error unless the disk of a member is known to have room for a copy of its data.
func CheckCopyRoom(ctx context.Context, h *engine.Host, size int64) error {
	room, unknownFloor, err := readRoom(ctx, h)
	if err = errors.Join(err, unknownFloor); err != nil {
		return hint.Add(fmt.Errorf("the free disk space is unknown: %w", err), "run muster doctor")
	}
	if needed := size + room.Floor; room.Free < needed {
		cause := fmt.Errorf("its disk has only %s free", humanize.IBytes(uint64(room.Free)))
		return hint.Add(cause, "free disk space until "+humanize.IBytes(uint64(needed))+" are available")
	}
	return nil
}

// Defragment makes another member the leader, defragments the etcd on a host, and waits until it has caught up.
func (c *Cluster) Defragment(ctx context.Context, h *engine.Host) error {
	clients, err := c.NewClients()
	if err != nil {
		return err
	}
	defer clients.Close()
	if _, err := clients.PrepareStop(ctx, h); err != nil {
		return err
	}
	call, cancel := context.WithTimeout(ctx, defragmentLimit)
	defer cancel()
	_, err = askOwn(call, c, h, func(ctx context.Context, client *clientv3.Client) (*clientv3.DefragmentResponse, error) {
		return client.Defragment(ctx, client.Endpoints()[0])
	})
	if err != nil { // etcd goes on when its client leaves
		return hint.Add(fmt.Errorf("%s: the defragmentation is not known to have ended: %w", h.Name, err),
			"run muster status, and do not restart a member that still runs; muster logs "+h.Name+" shows its progress")
	}
	return clients.Until(ctx, "wait for the member on "+h.Name, func(ctx context.Context) error {
		_, err := clients.Look(ctx, []*engine.Host{h}) // a linearizable read
		return err
	})
}
