// Package ownership decides whose cluster a host belongs to. A cluster is known by its CA and its
// IDs. Its name proves nothing: muster init gives every cluster the same one.
package ownership

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/kvserver/report"
	"muster/pki"
	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/ledger"
	"muster/provision/inventory"
	"muster/provision/observed"
)

// Owner is the cluster that an inventory describes.
type Owner struct {
	cluster *inventory.Cluster
	// cas are the fingerprints of the present and the former CAs on the workstation.
	cas []string
	// record is that of a host of the cluster; zero if no host has one.
	record observed.Record
	// ids are those of the cluster, and of the clusters before and after a restore of it.
	ids []string
}

// Of determines the cluster from the workstation and the records of the hosts. The CA counts most,
// then the ledger, then the number of hosts.
func Of(r *engine.Run) Owner {
	o := Owner{cluster: r.Cluster}
	if ca, err := os.ReadFile(filepath.Join(r.Cluster.PKI.Dir, "ca.crt")); err == nil {
		o.cas, _ = observed.Fingerprints(slices.Concat(ca, []byte("\n"), pki.FormerCAs(r.Cluster.PKI.Dir))) // other checks report a damaged file
	}
	known, _ := ledger.Read(r.Cluster) // the records decide without it
	hosts := slices.Concat(r.Hosts, r.Absent)
	votes, most := map[string]int{}, 0
	for _, h := range hosts {
		record := h.Facts.Record
		if record.ClusterID == "" {
			continue
		}
		votes[record.ClusterID]++
		weight := votes[record.ClusterID]
		if slices.Contains(o.cas, record.CA) {
			weight += 2 * len(hosts)
		}
		if record.ClusterID == known.ClusterID {
			weight += len(hosts)
		}
		if weight > most {
			o.record, most = record, weight
		}
	}
	o.ids = []string{cmp.Or(o.record.ClusterID, known.ClusterID)}
	o.join(append(known.Replaced, known.ClusterID))
	for _, h := range hosts {
		o.join(strings.Split(h.Facts.Record.Replaces+","+h.Facts.Record.ClusterID, ","))
	}
	return o
}

// join adds the IDs of a succession of clusters if one of them is known.
func (o *Owner) join(succession []string) {
	if slices.ContainsFunc(succession, o.has) {
		o.ids = append(o.ids, succession...)
	}
}

func (o Owner) has(id string) bool { return id != "" && slices.Contains(o.ids, id) }

// Trusts reports whether the workstation has, or has had, the CA of a host.
func (o Owner) Trusts(h *engine.Host) bool { return slices.Contains(o.cas, h.Facts.Record.CA) }

// HasCA reports whether the workstation has a CA at all.
func (o Owner) HasCA() bool { return len(o.cas) > 0 }

// LeaveOut is the hint for a host of another cluster.
const LeaveOut = "correct the address of this host, or delete its entry from this inventory"

// Foreign returns why a host belongs to another cluster, or nil.
func (o Owner) Foreign(h *engine.Host) *diagnosis.Mismatch {
	record := h.Facts.Record
	file, _ := memberFile(h)
	switch {
	case record == observed.Record{}:
	case record.Cluster != o.cluster.Name:
		m := &diagnosis.Mismatch{Text: fmt.Sprintf("this host belongs to cluster %q, not to %q", record.Cluster, o.cluster.Name), Hint: LeaveOut}
		if o.record.Cluster != o.cluster.Name {
			m.Hint = fmt.Sprintf("a cluster cannot be renamed: write cluster: %s in the inventory, or enter other hosts", record.Cluster)
		}
		return m
	case record.ClusterID != "" && !o.has(record.ClusterID) && !file.Removed && !file.Replaced:
		return &diagnosis.Mismatch{Hint: LeaveOut, Text: fmt.Sprintf("this host is in cluster %s, but %s is in cluster %s, and two clusters cannot be merged", record.ClusterID, o.record.Member, o.record.ClusterID)}
	}
	return nil
}

// Mismatch is Foreign, and also finds the settings of a member that cannot change.
func (o Owner) Mismatch(h *engine.Host) *diagnosis.Mismatch {
	record := h.Facts.Record
	switch foreign := o.Foreign(h); {
	case foreign != nil || record == observed.Record{}:
		return foreign
	case record.Token != o.cluster.Token:
		return &diagnosis.Mismatch{
			Text: fmt.Sprintf("this host belongs to cluster %q (token %q), not to %q (token %q)", record.Cluster, record.Token, o.cluster.Name, o.cluster.Token),
			Hint: fmt.Sprintf("a token cannot change: write token: %s in the inventory, or enter other hosts", record.Token),
		}
	case record.Member != h.Name:
		return &diagnosis.Mismatch{Text: fmt.Sprintf("this host is member %q and cannot be renamed to %q", record.Member, h.Name), Hint: fmt.Sprintf("write name: %s in the inventory", record.Member)}
	}
	return nil
}

func memberFile(h *engine.Host) (file report.MemberFile, err error) {
	err = json.Unmarshal([]byte(h.Facts.MemberFile), &file)
	return file, err
}

// Reclaim derives the record of each host that has lost it from the data, if that belongs to the
// cluster. It changes only the facts: the record has no CA, so the next plan writes it.
func Reclaim(r *engine.Run) {
	o := Of(r)
	for _, h := range r.Hosts {
		o.reclaim(h)
	}
}

func (o Owner) reclaim(h *engine.Host) {
	if h.Facts.Record != (observed.Record{}) || h.Facts.MemberFile == "" {
		return
	}
	file, err := memberFile(h)
	switch {
	case err != nil && o.ids[0] != "": // damaged data is only ever moved aside
		file.Cluster, file.Member = o.ids[0], "0"
	case err != nil || !o.has(file.Cluster) && (o.ids[0] != "" || file.Token != o.cluster.Token):
		return
	}
	h.Facts.Record = observed.Record{
		Cluster: o.cluster.Name, Token: o.cluster.Token, Member: h.Name, DataDir: h.Want.Member.DataDir, ClusterID: file.Cluster, MemberID: file.Member,
	}
}
