package main

import (
	"context"
	"fmt"
	"strings"

	"muster/cmd/muster/internal/inventories"
	"muster/provision/inventory"
)

// applyAtOwnAddresses takes the result of apply. If new hosts do not have the addresses of the
// inventory, as behind the NAT of a cloud, it writes their own ones there and applies again.
func (a *app) applyAtOwnAddresses(ctx context.Context, flags operationFlags, cluster *inventory.Cluster, result error) error {
	completed := inventories.Complete(cluster, result)
	if completed == nil || flags.approved != "" || flags.asks() && !a.canPrompt() {
		return result
	}
	fmt.Fprintf(a.err, "the members cannot use the addresses in the inventory; the hosts reach each other at these:\n  %s\n", strings.Join(completed.Added, "\n  "))
	if flags.asks() {
		if yes, _ := a.askYes(ctx, fmt.Sprintf("Write them to %s as internalAddress? [y/N] ", cluster.File())); !yes {
			return result
		}
	}
	if err := completed.Save(); err != nil {
		fmt.Fprintf(a.err, "warning: %v\n", err)
		return result
	}
	fmt.Fprintf(a.err, "wrote them to %s as internalAddress\n", cluster.File())
	return a.applyAll(ctx, flags)
}
