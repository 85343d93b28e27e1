package inventories

import (
	"errors"
	"net/netip"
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
	if !errors.As(failure, &found) ||
		slices.ContainsFunc(found.Problems, func(p provision.PreflightProblem) bool { return found.Interfaces[p.Host] == "" }) {
		return nil
	}
	return completion(cluster, func(text []byte, i int, h inventory.Host) (_ []byte, added string, err error) {
		address := found.InternalAddresses[h.Name]
		if address == "" {
			return text, "", nil
		}
		text, err = cluster.AddInternalAddress(text, i, address)
		return text, h.Name + ": " + address + " on " + found.Interfaces[h.Name], err
	})
}

// WithMetricsAddresses returns the inventory in which each host serves its metrics where it serves its clients; nil if
// the file cannot be changed.
func WithMetricsAddresses(cluster *inventory.Cluster) *Completion {
	return completion(cluster, func(text []byte, i int, h inventory.Host) (_ []byte, added string, err error) {
		if h.Server.MetricsAddress != "" {
			return text, "", nil
		}
		address := h.ClientHost()
		if _, err := netip.ParseAddr(address); err != nil { // nothing listens on a name
			address = "0.0.0.0"
		}
		text, err = cluster.AddMetricsAddress(text, i, address)
		return text, h.Name + ": " + address, err
	})
}

func completion(cluster *inventory.Cluster, add func(text []byte, i int, h inventory.Host) ([]byte, string, error)) *Completion {
	c := &Completion{file: cluster.File()}
	info, err := os.Stat(c.file)
	if err != nil || c.file == StdinName || !info.Mode().IsRegular() || info.Mode()&0o200 == 0 {
		return nil
	}
	if c.text, err = os.ReadFile(c.file); err != nil {
		return nil
	}
	for i, h := range cluster.Hosts {
		var added string
		if c.text, added, err = add(c.text, i, h); err != nil {
			return nil
		}
		if added != "" {
			c.Added = append(c.Added, added)
		}
	}
	return c
}

// Save replaces the file of the inventory.
func (c *Completion) Save() error { return rewrite(c.file, c.text) }
