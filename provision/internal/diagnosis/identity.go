package diagnosis

import (
	"cmp"
	"fmt"
	"strings"
)

// otherClusters reports an inventory that names machines of another cluster than it describes.
func otherClusters(c *cluster) (found Findings) {
	for _, h := range only(c.examined, func(h examinedHost) bool { return h.Mismatch != nil }) {
		found = append(found, Finding{
			Where: h.Name, Code: OtherCluster, What: h.Mismatch.Text, Remedy: h.Mismatch.Hint, Needs: Inventory, Next: status, Blocks: true,
		})
	}
	if len(found) > 0 || len(interrupted(c)) > 0 { // in the middle of a restore, the hosts look like those of two clusters
		return found
	}
	f := Finding{Where: Cluster, Code: OtherCluster, Needs: Inventory, Next: status}
	original, runsElsewhere := c.Original.Get()
	var clones []examinedHost
	var at string
	for _, h := range c.examined {
		if url, isClone := h.Clone.Get(); isClone {
			clones, at = append(clones, h), cmp.Or(at, url)
		}
	}
	switch {
	case len(clones) > 0:
		f.Blocks = true
		f.What = fmt.Sprintf("the machines of %s are clones: member %s runs on another machine, at %s", names(clones, ", "),
			clones[0].MemberID, at)
		f.Remedy = "enter the original machines in the inventory"
		if runsElsewhere {
			f.Remedy += "; to make a separate cluster of the clones, run muster recover"
		}
	case runsElsewhere:
		f.What = fmt.Sprintf("no host of this inventory serves, but cluster %s runs on other machines: %s",
			original.ClusterID, strings.Join(original.Endpoints, ", "))
		f.Remedy = fixForOriginal(c, original)
	default:
		return nil
	}
	return Findings{f}
}

func fixForOriginal(c *cluster, original Original) string {
	fix := "get the current inventory of that cluster; for a copy of it on these hosts, run muster restore with one of its backups"
	if original.Moves {
		fix = "if that cluster is to move to these hosts, run muster apply; otherwise " + fix
	}
	// Without a ledger, only the operator knows which of the clusters in a shared place is meant.
	for _, s := range ofKind(sourcesOf(c, ""), Continuous) {
		if s.Holds.Cluster != original.ClusterID {
			fix += fmt.Sprintf("; if the inventory is that of cluster %s, which has the same backup place, run %s for %s",
				s.Holds.Cluster, Decision{}.Command(s), s)
		}
	}
	return fix
}

// relatedClusters warns of what a healthy cluster shares with a second one.
func relatedClusters(c *cluster) (found Findings) {
	if c.backup != nil && c.Setup.ReadOnlyLocation {
		found = append(found, Finding{
			Where: Cluster, Code: IsCopy, Warning: true, Needs: Inventory, Next: status,
			What:   "this cluster is a copy and has no continuous backup, because " + c.backup.To + " belongs to the original",
			Remedy: "if it needs one, set another backup.to in its inventory and run " + apply.String(),
		})
	}
	if other := c.laterCluster(); len(other) > 0 {
		found = append(found, Finding{
			Where: Cluster, Code: OtherCluster, Warning: true, Needs: Inventory, Next: status,
			What:   "this workstation has since created a cluster of the same name at " + strings.Join(other, ", "),
			Remedy: "if clients use that one, get its inventory; if it was a drill, " + apply.String() + " with this inventory ends the warning",
		})
	}
	return found
}

func newDataDirs(c *cluster) (found Findings) {
	for _, h := range only(c.examined, func(h examinedHost) bool { return h.NewDataDir != "" && h.Serves() }) {
		found = append(found, Finding{
			Where: h.Name, Code: DataDirChanged, Warning: true, Next: apply, Remedy: apply.run() + " to move the data",
			What: fmt.Sprintf("the data is in %s, and the inventory has %s", h.DataDir, h.NewDataDir),
		})
	}
	return found
}

// Notice tells the operator of a restore or a recovery that it replaces nothing.
func (o Original) Notice() string {
	return fmt.Sprintf("cluster %s still runs on other machines and is not changed: these hosts get a COPY, which is a separate cluster", o.ClusterID)
}
