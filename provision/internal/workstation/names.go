package workstation

import (
	"os"
	"path/filepath"
	"slices"

	"muster/pki/pemfile"
	"muster/provision/inventory"
)

// Names is what the workstation knows of the names of the members.
type Names struct {
	// Ledger and Certificates have, by position in the inventory, the name of the member that had the address of the host.
	Ledger, Certificates map[int]string
	// All are the names of present and former members.
	All []string
}

// ReadNames leaves out what it cannot read. The commands that need those files report that.
func ReadNames(cluster *inventory.Cluster) Names {
	names := Names{Ledger: map[int]string{}, Certificates: map[int]string{}}
	ledger, _ := ReadLedger(cluster)
	for _, m := range ledger.Members {
		names.All = append(names.All, m.Name)
		if i := slices.IndexFunc(cluster.Hosts, func(h inventory.Host) bool { return h.ClientURL() == m.ClientURL }); i >= 0 {
			names.Ledger[i] = m.Name
		}
	}
	dir := filepath.Join(cluster.PKI.Dir, "hosts")
	entries, _ := os.ReadDir(dir)
	issued := map[int]int64{}
	for _, entry := range entries {
		names.All = append(names.All, entry.Name())
		text, _ := os.ReadFile(filepath.Join(dir, entry.Name(), "peer.crt"))
		cert := pemfile.Leaf(text)
		if cert == nil {
			continue
		}
		isFor := func(h inventory.Host) bool { return cert.VerifyHostname(h.InternalAddress) == nil }
		i := slices.IndexFunc(cluster.Hosts, isFor)
		// With pki.extraSANs a certificate can be for several hosts. An address can have belonged to several members.
		if i >= 0 && !slices.ContainsFunc(cluster.Hosts[i+1:], isFor) && cert.NotBefore.Unix() > issued[i] {
			names.Certificates[i], issued[i] = entry.Name(), cert.NotBefore.Unix()
		}
	}
	return names
}
