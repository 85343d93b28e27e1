// Package seal blocks the writes of a cluster while its data is moved.
//
// The seal is an alarm: from one entry of the log on, every member refuses v3 writes and still
// serves reads. A snapshot includes it, so members that start from that snapshot refuse writes too.
package seal

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/membership"
)

// Is reports whether an alarm in the status of a member is the seal.
func Is(alarm string) bool { return strings.Contains(alarm, strconv.FormatUint(diagnosis.SealID, 10)) }

// Raise blocks writes, through the member of any of the hosts.
func Raise(ctx context.Context, c *membership.Conversation, hosts ...*engine.Host) error {
	return set(ctx, c, hosts, pb.AlarmRequest_ACTIVATE)
}

// Lift allows writes again.
func Lift(ctx context.Context, c *membership.Conversation, hosts ...*engine.Host) error {
	return set(ctx, c, hosts, pb.AlarmRequest_DEACTIVATE)
}

func set(ctx context.Context, c *membership.Conversation, hosts []*engine.Host, action pb.AlarmRequest_AlarmAction) error {
	return c.Until(ctx, "", func(ctx context.Context) error {
		failed := []error{}
		for _, h := range hosts {
			if !membership.IsListening(ctx, h, h.Serving.ClientURL) {
				continue
			}
			client, err := c.ClientOf(h)
			if err == nil {
				call, cancel := context.WithTimeout(ctx, h.Remote.Limit(membership.CallTimeout))
				_, err = pb.NewMaintenanceClient(client.ActiveConnection()).Alarm(call, &pb.AlarmRequest{Action: action, MemberID: diagnosis.SealID, Alarm: pb.AlarmType_CORRUPT})
				cancel()
			}
			if err == nil {
				return nil
			}
			failed = append(failed, fmt.Errorf("%s: %w", h.Name, err))
		}
		if len(failed) == 0 {
			return membership.ErrNoMember
		}
		return errors.Join(failed...)
	})
}
