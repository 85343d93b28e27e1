package diagnosis

import (
	"path"
	"slices"
)

// nothingInstalled reports hosts that have no member and no sign of one that was lost.
func nothingInstalled(c *cluster) (found Findings) {
	hasServed := c.ledger.ClusterID != ""
	hasOrHadMember := func(h examinedHost) bool {
		mayHaveOneOnMissingDisk := h.MissingMount != "" && hasServed
		return h.Installed || mayHaveOneOnMissingDisk || h.Interrupted.Verb != "" || h.data.lost()
	}
	if len(c.unreachable()) > 0 || slices.ContainsFunc(c.examined, hasOrHadMember) {
		return nil
	}
	hasData := slices.ContainsFunc(c.examined, func(h examinedHost) bool { return h.HasData })
	if !hasData && (hasServed || hasBackup(c)) { // the data is lost
		return nil
	}
	kept := only(c.examined, func(h examinedHost) bool { return h.HasData && h.ClusterID != "" })
	f := Finding{Where: Cluster, Code: NotInstalled, What: "nothing is installed on the hosts", Remedy: apply.run(), Next: apply}
	if len(kept) > 0 {
		if c.applyRefuses() || len(kept) < len(c.hosts) || slices.ContainsFunc(kept, c.moved) { // apply alone cannot start them
			return nil
		}
		f.What += ", but they have the data of cluster " + kept[0].ClusterID
		found = slices.Concat(clocks(c), fullDisks(c))
	}
	if hasServed {
		found = append(found, unclaimedData(c)...)
	}
	if cause, fix := hiddenBackup(c); cause != "" && len(kept) == 0 {
		f.What += ", and it is unknown whether the cluster has existed: " + cause
		f.Needs, f.Next = BackupStore, status
		f.Remedy = fix + ", and " + status.run() + "; only if this cluster is new, " + apply.String() + " creates an empty one"
	}
	return append(found, f)
}

// hiddenBackup says why a backup may exist although none was found, and how to find out.
func hiddenBackup(c *cluster) (cause, fix string) {
	switch {
	case c.backup == nil || !c.ledger.Deleted.IsZero():
	case c.Store.Failed():
		return "its continuous backup cannot be read", "get access to the backup location"
	case c.Store.Absent() && path.IsAbs(c.backup.To) && c.Certificates.Is(CertificateDir.hasCA): // only apply and restore create a CA
		return c.backup.To + " is empty", "mount the backup there"
	}
	return "", ""
}
