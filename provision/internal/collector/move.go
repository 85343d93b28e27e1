package collector

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

// replacesAllMembers reports whether the inventory of the ledger's cluster was edited to have only new hosts.
// An outdated checkout does not know those members. A copy for a drill lies beside the inventory that still has them.
func (c *reader) replacesAllMembers() bool {
	known := c.Ledger.OrZero()
	if len(known.Members) == 0 || c.o.IsCopy || hasMemberOf(c.cluster, known) {
		return false
	}
	if slices.ContainsFunc(c.hosts, func(h *Host) bool { return h.Facts.Record.ClusterID != "" }) {
		return false
	}
	return c.droppedOnPurpose(known.Members[0].Name, known.Members[0].ClientURL) && !describedBeside(c.cluster, known)
}

func hasMemberOf(cluster *inventory.Cluster, known workstation.Ledger) bool {
	return slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return known.Has(h.ClientURL()) })
}

// describedBeside reports whether another inventory in the same directory has one of the known members.
func describedBeside(cluster *inventory.Cluster, known workstation.Ledger) bool {
	entries, err := os.ReadDir(cluster.Dir())
	if err != nil {
		return true
	}
	for _, entry := range entries {
		if entry.Name() == filepath.Base(cluster.File()) || !slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(entry.Name())) {
			continue
		}
		name := filepath.Join(cluster.Dir(), entry.Name())
		text, err := os.ReadFile(name)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.EISDIR) {
			continue
		}
		if err != nil {
			return true // the file may describe those members
		}
		others, _, err := inventory.LoadAll(name, bytes.NewReader(text),
			inventory.AllowLoopback(), inventory.OptionalStoreKeys(), inventory.OptionalServer())
		// An inventory can be invalid here, for example without its variables.
		invalid := err != nil && bytes.Contains(text, []byte("controllers")) && slices.ContainsFunc(known.Members, func(m workstation.Member) bool {
			return bytes.Contains(text, []byte(HostAt(m.Name, m.ClientURL).Address))
		})
		if invalid || slices.ContainsFunc(others, func(other *inventory.Cluster) bool { return hasMemberOf(other, known) }) {
			return true
		}
	}
	return false
}
