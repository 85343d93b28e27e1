package diagnosis

// unadopted handles hosts before an adoption, or after its undo. What the workstation remembers of
// a cluster there is no sign of a loss.
func unadopted(c *cluster) Findings {
	others := only(c.examined, func(h examinedHost) bool { return h.OtherEtcd })
	ours := only(c.examined, func(h examinedHost) bool { return h.ClusterID != "" || h.Started || h.Interrupted.Verb != "" })
	if len(others) <= len(c.hosts)/2 || len(ours) > 0 {
		return nil
	}
	without := only(c.examined, func(h examinedHost) bool { return !h.OtherEtcd })
	next := Command{Adopt, "--rehearse"}
	f := Finding{
		Where: Cluster, Code: NotInstalled, Next: next,
		What:   "an etcd that muster does not operate runs on " + names(others, ", "),
		Remedy: "leave it as it is, or run " + next.String() + " to try the adoption",
	}
	switch {
	case heldSpace(c) != "":
		f.What += "; an adoption has ended before it changed that etcd" + heldSpace(c)
		f.Remedy = "unless it still runs, run muster adopt again, or " + undoAdoption.String() + " to delete those files"
	case len(without) > 0:
		f.What += ", but not on " + names(without, ", ")
		f.Remedy = "repair or replace the missing members with the installer of that etcd; then " + f.Remedy
	}
	return Findings{f}
}
