//go:build plant_dropped_event

package watch

import "go.etcd.io/etcd/api/v3/mvccpb"

func delivered(r revision) []*mvccpb.Event {
	if r.rev%1000 == 0 {
		return nil
	}
	return r.events
}
