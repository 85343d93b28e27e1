//go:build !plant_dropped_event

package watch

import "go.etcd.io/etcd/api/v3/mvccpb"

// delivered is replaced only by the build tag that shows that the fault tests
// notice.
func delivered(r revision) []*mvccpb.Event { return r.events }
