package converge

import (
	"context"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/supervisor"
	"muster/provision/remote"
)

// Isolate stops the members with wrong data that are to be replaced. Without them the cluster
// accepts writes again.
func (s *Membership) Isolate(ctx context.Context) error {
	for _, h := range s.Only(func(h *engine.Host) bool { return h.Role == engine.Replaced && s.surveyor.wrongData[h.Name] != 0 }) {
		err := h.ChangeByScript(ctx, "stopped the member with inconsistent data", remote.Command{
			Label: "stop " + h.Unit().Title(), Functions: supervisor.Functions(h.Want), Script: "unit_stop",
		})
		if err != nil {
			return engine.OnHost(h.Name, err)
		}
		h.MarkStopped()
		if err := s.disarm(ctx, h); err != nil {
			return err
		}
	}
	return nil
}

// disarm ends the alarm about a member that was stopped.
func (s *Membership) disarm(ctx context.Context, stopped *engine.Host) error {
	c, err := s.members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	alarm := &clientv3.AlarmMember{MemberID: s.surveyor.wrongData[stopped.Name], Alarm: etcdserverpb.AlarmType_CORRUPT}
	return c.Until(ctx, "end the alarm about "+stopped.Name, func(ctx context.Context) error {
		var err error
		for _, h := range s.Hosts {
			if h == stopped || s.surveyor.wrongData[h.Name] != 0 {
				continue
			}
			var client *clientv3.Client
			if client, err = c.ClientOf(h); err == nil {
				_, err = client.AlarmDisarm(ctx, alarm)
			}
			if err == nil {
				return nil
			}
		}
		return err
	})
}
