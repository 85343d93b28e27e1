package inventories

import (
	"errors"
	"os"
	"slices"

	"muster/provision"
	"muster/provision/inventory"
)

// Completion is an inventory with the internal addresses that its hosts have reported.
type Completion struct {
	// Added has one "HOST: ADDRESS on INTERFACE" for each.
	Added []string

	file string
	text []byte
}

// Complete returns the inventory that solves every problem of a failed run, or nil.
func Complete(cluster *inventory.Cluster, failure error) *Completion {
	var found *provision.PreflightError
	if !errors.As(failure, &found) || slices.ContainsFunc(found.Problems, func(p provision.PreflightProblem) bool { return found.Interfaces[p.Host] == "" }) {
		return nil
	}
	c := &Completion{file: cluster.File()}
	info, err := os.Stat(c.file)
	if err != nil || c.file == StdinName || !info.Mode().IsRegular() || info.Mode()&0o200 == 0 {
		return nil
	}
	c.text, err = os.ReadFile(c.file)
	for i, h := range cluster.Hosts {
		if address := found.InternalAddresses[h.Name]; address != "" && err == nil {
			c.text, err = cluster.AddInternalAddress(c.text, i, address)
			c.Added = append(c.Added, h.Name+": "+address+" on "+found.Interfaces[h.Name])
		}
	}
	if err != nil {
		return nil
	}
	return c
}

// Save replaces the file of the inventory.
func (c *Completion) Save() error { return rewrite(c.file, c.text) }
