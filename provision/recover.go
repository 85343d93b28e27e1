package provision

import (
	"context"
	"time"

	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/operation/recovery"
	"muster/provision/inventory"
)

// RecoverOptions say how a cluster is rebuilt.
type RecoverOptions struct {
	// From is the host whose copy is used; empty for the most complete one.
	From string
	// BumpRevision, AboveKnown and NewCA are as in RestoreOptions.
	BumpRevision int64
	AboveKnown   bool
	NewCA        bool
	// Copy is as in RestoreOptions, for hosts that are clones.
	Copy bool
	// Confirm is shown what was found and says whether to go on.
	Confirm func(recovery.Choice) (bool, error)
}

// Recover rebuilds a cluster that has lost its quorum for good, on all hosts of the inventory,
// from the most complete copy that one of them has. All copies are kept. A run that was
// interrupted can be repeated.
func Recover(ctx context.Context, cluster *inventory.Cluster, o Options, how RecoverOptions) (*RestoreReport, error) {
	begun := time.Now()
	o = o.withDefaults()
	ctx = metered(ctx, o)
	s, err := begin("recover", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	shared.UseClient(s)
	report := &RestoreReport{}
	if err := recovery.Run(ctx, s, recovery.Options(how), o.guards(cluster), report.fill(s, o, begun)); err != nil {
		return nil, err
	}
	return report, nil
}
