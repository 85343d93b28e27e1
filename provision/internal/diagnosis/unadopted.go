package diagnosis

// unadopted handles hosts before an adoption, or after its undo. What the workstation remembers of
// a cluster there is no sign of a loss.
func (d *diagnosis) unadopted() bool {
	others := d.only(func(h host) bool { return h.OtherEtcd })
	ours := d.only(func(h host) bool { return h.ClusterID != "" || h.Started || h.Interrupted.Verb != "" })
	if len(others) <= len(d.hosts)/2 || len(ours) > 0 {
		return false
	}
	next := Command{Adopt, "--rehearse"}
	d.add(Finding{
		Where: Cluster, Code: NotInstalled, Next: next,
		What:   "an etcd that muster does not operate runs on " + names(others, ", "),
		Remedy: "leave it as it is, or run " + next.String() + " to try the takeover",
	})
	return true
}
