package collector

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
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

// Owner is the cluster that an inventory describes. A cluster is known by its CA and its IDs. Its name
// proves nothing: muster init gives every cluster the same one.
type Owner struct {
	cluster *inventory.Cluster
	// cas are the fingerprints of the present and the former CAs on the workstation.
	cas []string
	// record is that of a host of the cluster; zero if no host has one.
	record actual.Record
	// ids are those of the cluster, and of the clusters before and after a restore of it.
	ids []string
	// remembered is the ID in the ledger.
	remembered string
	// hosts are those of the inventory.
	hosts []Host
}

// Owner determines the cluster from the workstation and the records of the hosts. The CA counts most,
// then the ledger, then the number of hosts. Read reports a CA or a ledger that cannot be read.
func (s Target) Owner() Owner { return s.owner(ReadLedger(s.Cluster).OrZero()) }

func allCAs(dir string) ([]string, error) {
	ca, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		return nil, err
	}
	return actual.Fingerprints(slices.Concat(ca, []byte("\n"), pki.FormerCAs(dir)))
}

func (s Target) owner(known workstation.Ledger) Owner {
	hosts := s.Hosts
	o := Owner{cluster: s.Cluster, cas: readingOf(allCAs(s.Cluster.PKI.Dir)).OrZero(), remembered: known.ClusterID, hosts: hosts}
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
func (o Owner) Trusts(f actual.Facts) bool { return slices.Contains(o.cas, f.Record.CA) }

// Remembers reports whether the ledger has the cluster of a host.
func (o Owner) Remembers(f actual.Facts) bool {
	return o.remembered != "" && o.remembered == f.Record.ClusterID
}

// HasCA reports whether the workstation has a CA at all.
func (o Owner) HasCA() bool { return len(o.cas) > 0 }

// LeaveOut is the hint for a host of another cluster.
const LeaveOut = "correct the address of this host, or delete its entry from this inventory"

// Foreign returns why a host belongs to another cluster, or nil.
func (o Owner) Foreign(f actual.Facts) *diagnosis.Mismatch {
	record := f.Record
	file, err := memberFile(f)
	ended := err == nil && (file.Removed || file.Replaced)
	switch {
	case record == actual.Record{}:
	case record.Cluster != o.cluster.Name:
		m := &diagnosis.Mismatch{Text: fmt.Sprintf("this host belongs to cluster %q, not to %q", record.Cluster, o.cluster.Name), Hint: LeaveOut}
		if o.record.Cluster != o.cluster.Name {
			m.Hint = fmt.Sprintf("a cluster cannot be renamed: write cluster: %s in the inventory, or enter other hosts", record.Cluster)
		}
		return m
	case record.ClusterID != "" && !o.has(record.ClusterID) && !ended:
		return &diagnosis.Mismatch{Hint: LeaveOut, Text: fmt.Sprintf("this host is in cluster %s, but %s is in cluster %s, and two clusters cannot be merged", record.ClusterID, o.record.Member, o.record.ClusterID)}
	}
	return nil
}

// Mismatch is Foreign, and also finds the settings of a member that cannot change.
func (o Owner) Mismatch(name string, f actual.Facts) *diagnosis.Mismatch {
	record := f.Record
	switch foreign := o.Foreign(f); {
	case foreign != nil || record == actual.Record{}:
		return foreign
	case record.Token != o.cluster.Token:
		return &diagnosis.Mismatch{
			Text: fmt.Sprintf("this host belongs to cluster %q (token %q), not to %q (token %q)", record.Cluster, record.Token, o.cluster.Name, o.cluster.Token),
			Hint: fmt.Sprintf("a token cannot change: write token: %s in the inventory, or enter other hosts", record.Token),
		}
	case record.Member != name && o.isCopy(f):
		return &diagnosis.Mismatch{
			Text: fmt.Sprintf("this host is a copy of %s: it has the installation and the data of that member", record.Member), Copy: true,
			Hint: fmt.Sprintf("run muster remove %s --data, which clears only this copy; keep its entry, and muster apply then adds it as a new member", name),
		}
	case record.Member != name:
		return &diagnosis.Mismatch{Text: fmt.Sprintf("this host is member %q and cannot be renamed to %q", record.Member, name), Hint: fmt.Sprintf("write name: %s in the inventory", record.Member)}
	}
	return nil
}

// isCopy reports whether the member of a host is also on the machine that the inventory and the unit have for it.
func (o Owner) isCopy(f actual.Facts) bool {
	return f.Record.MemberID != "" && slices.ContainsFunc(o.hosts, func(h Host) bool {
		installed := planning.Addresses(f.Files[h.unit().Path].Text, desired.Member{})
		return h.Name == f.Record.Member && h.Facts.Record.MemberID == f.Record.MemberID &&
			h.Facts.Data == actual.DataFilled && installed.PeerURL == h.Want.Member.PeerURL
	})
}

func memberFile(f actual.Facts) (file report.MemberFile, err error) {
	err = json.Unmarshal([]byte(f.MemberFile), &file)
	return file, err
}

// Record returns the record of a host. If the host has lost it, and its data belongs to the cluster,
// the record is derived from that data. It then has no CA, so the next plan writes it.
func (o Owner) Record(h Host) actual.Record {
	if h.Facts.Record != (actual.Record{}) || h.Facts.MemberFile == "" {
		return h.Facts.Record
	}
	file, err := memberFile(h.Facts)
	switch {
	case err != nil && o.ids[0] != "": // damaged data is only ever moved aside
		file.Cluster, file.Member = o.ids[0], "0"
	case err != nil || !o.has(file.Cluster) && (o.ids[0] != "" || file.Token != o.cluster.Token):
		return actual.Record{}
	}
	return actual.Record{
		Cluster: o.cluster.Name, Token: o.cluster.Token, Member: h.Name, DataDir: h.Want.Member.DataDir, ClusterID: file.Cluster, MemberID: file.Member,
	}
}
