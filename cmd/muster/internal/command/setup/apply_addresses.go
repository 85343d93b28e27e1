package setup

import (
	"context"
	"fmt"
	"strings"

	"muster/cmd/muster/internal/inventories"
	"muster/provision/inventory"
)

// applyAtOwnAddresses takes the result of apply. If new hosts do not have the addresses of the
// inventory, as behind the NAT of a cloud, it writes their own ones there and applies again.
func (o *applyOptions) applyAtOwnAddresses(ctx context.Context, cluster *inventory.Cluster, result error) error {
	completed := inventories.Complete(cluster, result)
	if completed == nil || o.flags.Approved != "" || o.flags.Asks() && !o.prompt.CanPrompt() {
		return result
	}
	fmt.Fprintf(o.io.Err, "the members cannot use the addresses in the inventory; the hosts reach each other at these:\n  %s\n",
		strings.Join(completed.Added, "\n  "))
	if o.flags.Asks() {
		if yes, _ := o.prompt.AskYes(ctx, fmt.Sprintf("Write them to %s as internalAddress? [y/N] ", cluster.File())); !yes {
			return result
		}
	}
	if err := completed.Save(); err != nil {
		fmt.Fprintf(o.io.Err, "warning: %v\n", err)
		return result
	}
	fmt.Fprintf(o.io.Err, "wrote them to %s as internalAddress\n", cluster.File())
	return o.applyAll(ctx)
}
