package membership

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
)

// IsWriteBlock reports whether an alarm in the status of a member is the seal.
func IsWriteBlock(alarm string) bool {
	return strings.Contains(alarm, strconv.FormatUint(diagnosis.SealID, 10))
}

// BlockWrites blocks writes, through the member of any of the hosts.
func BlockWrites(ctx context.Context, c *Clients, hosts ...*engine.Host) error {
	return set(ctx, c, hosts, pb.AlarmRequest_ACTIVATE)
}

// AllowWrites allows writes again.
func AllowWrites(ctx context.Context, c *Clients, hosts ...*engine.Host) error {
	return set(ctx, c, hosts, pb.AlarmRequest_DEACTIVATE)
}

func set(ctx context.Context, c *Clients, hosts []*engine.Host, action pb.AlarmRequest_AlarmAction) error {
	return c.Until(ctx, "", func(ctx context.Context) error {
		failed := []error{}
		for _, h := range hosts {
			if !IsListening(ctx, h, h.Serving.ClientURL) {
				continue
			}
			client, err := c.ClientOf(h)
			if err == nil {
				call, cancel := context.WithTimeout(ctx, h.Remote.Limit(CallTimeout))
				_, err = pb.NewMaintenanceClient(client.ActiveConnection()).Alarm(call,
					&pb.AlarmRequest{Action: action, MemberID: diagnosis.SealID, Alarm: pb.AlarmType_CORRUPT})
				cancel()
			}
			if err == nil {
				return nil
			}
			failed = append(failed, fmt.Errorf("%s: %w", h.Name, err))
		}
		if len(failed) == 0 {
			return ErrNoMember
		}
		return errors.Join(failed...)
	})
}
