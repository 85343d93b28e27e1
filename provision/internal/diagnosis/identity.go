package diagnosis

import (
	"fmt"
	"strings"
)

// otherClusters reports whether the inventory names machines of another cluster than it describes.
// Nothing can be said about damage then.
func (d *diagnosis) otherClusters() bool {
	for _, h := range d.only(func(h host) bool { return h.Mismatch != nil }) {
		d.add(Finding{Where: h.Name, Code: OtherCluster, What: h.Mismatch.Text, Remedy: h.Mismatch.Hint, Needs: Inventory, Next: status, Blocks: true})
	}
	if len(d.found) > 0 {
		return true
	}
	f := Finding{Where: Cluster, Code: OtherCluster, Needs: Inventory, Next: status}
	clones := d.only(func(h host) bool { return h.CloneOf != "" })
	switch {
	case len(d.only(func(h host) bool { return h.Interrupted.Verb != "" })) > 0:
		return false
	case len(clones) > 0:
		f.Blocks, f.What = true, fmt.Sprintf("the machines of %s are clones: member %s runs on another machine, at %s", names(clones, ", "), clones[0].MemberID, clones[0].CloneOf)
		f.Remedy = "enter the original machines in the inventory"
		if d.Original != nil {
			f.Remedy += "; to make a separate cluster of the clones, run muster recover"
		}
	case d.Original != nil:
		f.What = fmt.Sprintf("no host of this inventory serves, but cluster %s runs on other machines: %s", d.Original.ClusterID, strings.Join(d.Original.Endpoints, ", "))
		f.Remedy = "get the current inventory of that cluster; for a copy of it on these hosts, run muster restore with one of its backups"
		if d.Original.Moves {
			f.Remedy = "if that cluster is to move to these hosts, run muster apply; otherwise " + f.Remedy
		}
		// Without a ledger, only the operator knows which of the clusters in a shared place is meant.
		for _, s := range ofKind(d.sources(""), Continuous) {
			if s.Holds.Cluster != d.Original.ClusterID {
				f.Remedy += fmt.Sprintf("; if the inventory is that of cluster %s, which has the same backup place, run %s for %s", s.Holds.Cluster, Decision{}.Command(s), s)
			}
		}
	default:
		return false
	}
	d.add(f)
	return true
}

// outsiders reports whether healthy members run on machines that the inventory lacks. Any command
// that repairs the hosts would remove those members.
func (d *diagnosis) outsiders() bool {
	if len(d.Outsiders) == 0 {
		return false
	}
	var listed, wanted []string
	for _, v := range d.Voters {
		listed = append(listed, v.Name+" at "+v.PeerURL)
	}
	for _, h := range d.hosts {
		wanted = append(wanted, h.Name+" at "+h.PeerURL)
	}
	f := Finding{Where: Cluster, Code: MembersDiffer, Needs: Inventory, Next: status, Blocks: d.OldInventory}
	f.What = fmt.Sprintf("the inventory lacks the machine of the healthy member %s: the cluster has %s; the inventory has %s",
		strings.Join(d.Outsiders, ", "), strings.Join(listed, ", "), strings.Join(wanted, ", "))
	f.Remedy = "if the member is meant to leave, as in an unfinished move, muster plan shows the remaining steps, and muster apply takes them; otherwise get the current inventory (git pull)"
	if d.OldInventory {
		f.Remedy = "this inventory is older than the cluster, so get the current one (git pull); to take a member out, use muster remove with an inventory that has it"
	}
	d.add(f)
	if !d.OldInventory { // the rest of the move needs its hosts
		d.unreachable()
	}
	return true
}

func (s Stranger) cause() string {
	return fmt.Sprintf("the inventory lacks the member %s (%s), which does not answer, and may have been written before that member joined", s.Name, s.ID)
}

func (s Stranger) fix() string {
	return "get the current inventory (git pull); if the machine of that member is lost for good, run muster ctl -- member remove " + s.ID
}

func (d *diagnosis) strangers() {
	for _, s := range d.Strangers {
		d.add(Finding{Where: Cluster, Code: MembersDiffer, Needs: Inventory, Next: status, What: s.cause(), Remedy: s.fix()})
	}
}

// relatives warns of what a healthy cluster shares with a second one.
func (d *diagnosis) relatives() {
	if d.SparedPlace != "" {
		d.add(Finding{
			Where: Cluster, Code: IsCopy, Warning: true, Needs: Inventory, Next: status,
			What:   "this cluster is a copy and has no continuous backup, because " + d.SparedPlace + " belongs to the original",
			Remedy: "if it needs one, set another backup.to in its inventory and run " + apply.String(),
		})
	}
	if other := d.Workstation.Elsewhere; len(other) > 0 {
		d.add(Finding{
			Where: Cluster, Code: OtherCluster, Warning: true, Needs: Inventory, Next: status,
			What:   "this workstation has since created a cluster of the same name at " + strings.Join(other, ", "),
			Remedy: "if clients use that one, get its inventory; if it was a drill, " + apply.String() + " with this inventory ends the warning",
		})
	}
}

func (d *diagnosis) newDataDirs() {
	for _, h := range d.only(func(h host) bool { return h.NewDataDir != "" && h.Member.Serves }) {
		d.add(Finding{
			Where: h.Name, Code: DataDirChanged, Warning: true, Next: apply, Remedy: apply.run() + " to move the data",
			What: fmt.Sprintf("the data is in %s, and the inventory has %s", h.DataDir, h.NewDataDir),
		})
	}
}

// Notice tells the operator of a restore or a recovery that it replaces nothing.
func (o Original) Notice() string {
	return fmt.Sprintf("cluster %s still runs on other machines and is not changed: these hosts get a COPY, which is a separate cluster", o.ClusterID)
}
