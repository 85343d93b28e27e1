package apply

import (
	"cmp"
	"context"
	"errors"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/question"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/provision/remote"
)

// keyOffer lets a person at a terminal accept the unknown host keys that apply meets. It asks once for each run.
type keyOffer struct {
	inventory *inventories.Loader
	runner    *operation.Runner
	cluster   *inventory.Cluster
	open      bool
	added     bool
}

// beforePlan ends the run if keys were added, or if the plan has nothing for a host without them.
func (k *keyOffer) beforePlan(ctx context.Context, p *plan.Plan) error {
	leftOut := question.LeftOut(k.cluster, p)
	if len(leftOut) == 0 {
		return nil
	}
	err := k.offer(ctx, leftOut)
	switch {
	case k.added:
		return provision.ErrDeclined
	case errors.Is(err, provision.ErrDeclined) && len(p.Of("")) < len(p.Changes):
		return nil
	}
	return err
}

// afterRun returns the changed inventory if keys were added.
func (k *keyOffer) afterRun(ctx context.Context, result error) (*inventory.Cluster, error) {
	if key := new(remote.HostKeyError); errors.As(result, &key) && key.Unknown {
		if err := k.offer(ctx, nil); err != nil && !errors.Is(err, provision.ErrDeclined) {
			return nil, err
		}
	}
	if !k.added {
		return nil, nil
	}
	return k.inventory.Load()
}

// offer asks about the keys of some hosts, or of all.
func (k *keyOffer) offer(ctx context.Context, hosts []string) error {
	some, err := provision.Select(k.cluster, hosts)
	if err != nil || !k.open {
		return err
	}
	k.open = false
	o := k.runner.Options(ctx, operation.Flags{}, nil)
	o.SSH.AwaitBoot = false                               // the run has waited
	unknown, _ := provision.UnknownHostKeys(ctx, some, o) // the run reports the other problems
	var keys []inventories.NewKey
	for _, key := range unknown {
		keys = append(keys, inventories.NewKey{Cluster: k.cluster, HostKeyError: key})
	}
	if len(keys) == 0 {
		return nil
	}
	if confirmed, err := k.inventory.ConfirmKeys(ctx, keys, false); !confirmed {
		return cmp.Or(err, provision.ErrDeclined)
	}
	err = inventories.Pin(keys)
	k.added = err == nil
	return err
}
