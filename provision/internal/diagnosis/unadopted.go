package diagnosis

// unadopted handles hosts before an adoption, or after its undo. What the workstation remembers of
// a cluster there is no sign of a loss.
func (d *diagnosis) unadopted() bool {
	others := d.only(func(h host) bool { return h.OtherEtcd })
	ours := d.only(func(h host) bool { return h.ClusterID != "" || h.Started || h.Interrupted.Verb != "" })
	if len(others) <= len(d.hosts)/2 || len(ours) > 0 {
		return false
	}
	without := d.only(func(h host) bool { return !h.OtherEtcd && h.Unreachable == "" })
	next := Command{Adopt, "--rehearse"}
	f := Finding{
		Where: Cluster, Code: NotInstalled, Next: next,
		What:   "an etcd that muster does not operate runs on " + names(others, ", "),
		Remedy: "leave it as it is, or run " + next.String() + " to try the takeover",
	}
	switch {
	case d.isSealed(): // releases before 0.8.0 block writes before they record the adoption
		f.Code, f.Next = Interrupted, undoAdoption
		f.What = "muster adopt has blocked the writes of the etcd on " + names(others, ", ") + ", and has not ended" + d.heldSpace()
		f.Remedy = "unless it still runs, " + undoAdoption.run() + " to allow writes again, or muster adopt to finish the takeover"
	case d.heldSpace() != "":
		f.What += "; an adoption has ended before it changed that etcd" + d.heldSpace()
		f.Remedy = "unless it still runs, run muster adopt again, or " + undoAdoption.String() + " to delete those files"
	case len(without) > 0:
		f.What += ", but not on " + names(without, ", ")
		f.Remedy = "repair or replace the missing members with the installer of that etcd; then " + f.Remedy
	}
	d.add(f)
	return true
}
