package diagnosis

import "fmt"

// Placement is the data of a host on which an operation would start a member, and what the members
// that answer say of that host.
type Placement struct {
	Host, DataDir, Unit string
	// NoData is "absent" or "empty" if the host has no data.
	NoData string
	// Removed reports data of a member that knows of its removal. Runs reports a member that runs or is about to.
	Removed, Runs bool
	// ClusterID and MemberID are from the record of the host.
	ClusterID, MemberID string
	// Answering is the ID of the cluster of the members that answer; empty if none does.
	Answering string
	// ListedID is the ID of the host in their member list, and Started reports that this member has run.
	ListedID string
	Started  bool
}

// Refusal returns the finding that the start would create a second cluster beside the existing one, give
// data to a cluster that it does not belong to, or fail.
func (p Placement) Refusal(found Findings) (Finding, bool) {
	f := Finding{Where: p.Host, Code: MemberForeign}
	dir, replace := p.DataDir, Command{Replace, p.Host}
	answers, listed, noData := p.Answering != "", p.ListedID != "", p.NoData != ""
	switch damage, damaged := found.Lost(p.Host); {
	case p.Removed && !answers:
		f.What = fmt.Sprintf("%s holds the data of member %s, which was removed from the cluster, and no other member answers", dir, p.MemberID)
		f.Remedy = "remove this host from the inventory and run muster apply to start the cluster, then enter it again and " + replace.run()
		if moved, elsewhere := found.With(OtherCluster).First(); elsewhere {
			f.Remedy = moved.Remedy
		}
	case noData && p.ClusterID != "":
		f.Code = MemberEmptied
		f.What = fmt.Sprintf("%s is %s, but this host was member %s of cluster %s: its data is lost, and starting it without data would create a second cluster", dir, p.NoData, p.MemberID, p.ClusterID)
		f.Remedy = "restore the directory, or " + replace.run() + " to create the member again with the data of the others"
	case noData && !p.Runs && listed && p.Started:
		f.Code, f.What = MemberEmptied, fmt.Sprintf("the cluster has a member %s (%s), but this host has no data", p.Host, p.ListedID)
		f.Remedy = replace.run() + " if this host is to replace that member"
	case damaged && !noData && (listed || !answers):
		f = damage
	case noData || !answers || listed:
		return Finding{}, false
	case p.ClusterID != "" && p.ClusterID != p.Answering:
		f.What = fmt.Sprintf("this host is in cluster %s, but the members that answer are in cluster %s, and two clusters cannot be merged", p.ClusterID, p.Answering)
		f.Remedy = status.run()
	case p.MemberID != "":
		f.What = fmt.Sprintf("%s holds the data of member %s, which was removed from the cluster", dir, p.MemberID)
		f.Remedy = replace.run() + " to use the host for a new member and keep that data under another name"
	default:
		f.What = dir + " holds the data of a member that is not in the member list of the running cluster"
		f.Remedy = "if the data is not needed, stop " + p.Unit + " on this host and move the directory away"
	}
	if rebuild, due := found.Having(LostQuorum | LostWrites).First(); due { // no member can be replaced then
		f.Remedy = rebuild.Remedy
	}
	return f, true
}
