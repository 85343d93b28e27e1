package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
)

// Topic is the subject of a reading, in the words of a finding.
type Topic string

// The readings that can fail.
const (
	HostState            Topic = "the state of the host"
	MemberState          Topic = "the status of the member"
	OwnRoute             Topic = "the client port from the member's own host"
	Readiness            Topic = "the readiness of the member"
	MemberHistory        Topic = "the history of the member"
	MemberMetrics        Topic = "the metrics of the member"
	MemberCondition      Topic = "the fsync times of the member"
	MemberLog            Topic = "the log of the member"
	MemberContents       Topic = "the revision of the member"
	KeyHash              Topic = "the hash of the keys"
	UnitSettings         Topic = "the settings in effect"
	StartTrial           Topic = "whether the member would start"
	OtherLogs            Topic = "the logs of what the member needs"
	KubernetesObjects    Topic = "whether Kubernetes uses the cluster"
	PeerPorts            Topic = "the connections to the peer ports"
	FormerAddress        Topic = "the member at the address in the unit"
	DataDirectory        Topic = "the data directory"
	SnapshotTimer        Topic = "the result of the last scheduled snapshot"
	SnapshotUpload       Topic = "the result of the last upload of a snapshot"
	HostSnapshots        Topic = "the scheduled snapshots"
	LocalSnapshots       Topic = "the snapshots on this workstation"
	Certificates         Topic = "the certificates on this workstation"
	HeldObjects          Topic = "whether the cluster still has its Kubernetes"
	Copies               Topic = "the exported certificates"
	Ledger               Topic = "the ledger of this workstation"
	Store                Topic = "the continuous backup"
	BackupDirectory      Topic = "the directory of the continuous backup"
	OtherMember          Topic = "a member that the inventory lacks"
	FormerMember         Topic = "a member of a replaced cluster"
	KubeAPIServer        Topic = "the state of the kube-apiserver"
	StaticPods           Topic = "the state of the static pods"
	ControlPlaneKeys     Topic = "the keys of Kubernetes"
	ControlPlaneEndpoint Topic = "the controlPlaneEndpoint"
	FormerMachines       Topic = "the former machines of the cluster"
)

// Gap is a reading that has failed. It proves neither health nor damage.
type Gap struct {
	Where       string
	Topic       Topic
	Error, Hint string
}

func (g Gap) String() string {
	if g.Where == Cluster {
		return g.cause()
	}
	return g.Where + ": " + g.cause()
}

// Finding returns the finding that consists of the gap alone.
func (g Gap) Finding() Finding { return Finding{Where: g.Where, Code: NotRead, What: g.cause()} }

func (g Gap) cause() string { return fmt.Sprintf("%s cannot be read: %s", g.Topic, g.Error) }

func (d *diagnosis) named(name string) host {
	if hosts := d.only(func(h host) bool { return h.Name == name }); len(hosts) > 0 {
		return hosts[0]
	}
	return host{}
}

func (d *diagnosis) hasGap(where string, topic Topic) bool {
	return slices.ContainsFunc(d.Gaps, func(g Gap) bool { return g.Where == where && g.Topic == topic })
}

// hidesWrites reports whether a gap can hide a running cluster, or a source with more writes.
func (d *diagnosis) hidesWrites(g Gap) bool {
	switch m := d.named(g.Where).Member; g.Topic {
	case MemberState:
		return m.Unknown
	case MemberHistory:
		return m.Serves
	case HostState, FormerAddress, DataDirectory, HostSnapshots, LocalSnapshots, Ledger, Store, OtherMember:
		return true
	}
	return false
}

// closedRoutes comes before the repairs, which all talk to a member through its own host.
func (d *diagnosis) closedRoutes() {
	for _, g := range d.Gaps {
		if g.Topic == OwnRoute && d.named(g.Where).LostAddress == "" {
			d.add(Finding{Where: g.Where, Code: NotRead, Needs: Inspection, Next: status, What: g.cause(), Remedy: g.Hint})
		}
	}
}

// holdBack leaves it to a person to rebuild the cluster while a gap may hide a better way.
func (d *diagnosis) holdBack() {
	at := slices.IndexFunc(d.Gaps, d.hidesWrites)
	for i := range d.found {
		if f := &d.found[i]; at >= 0 && f.Rebuilds && f.Needs == "" && f.Next.Verb.Rebuilds() {
			f.Needs = Inspection
			f.Remedy = fmt.Sprintf("first check %s (%s), which may show a way that loses less; if that is not possible, %s", d.Gaps[at].Topic, d.Gaps[at].Where, f.Remedy)
		}
	}
}

// told reports whether a finding has the error of a gap, or the cause of that error.
func (d *diagnosis) told(g Gap) bool {
	about := func(codes ...Code) bool { _, found := d.found.With(codes...).About(g.Where); return found }
	_, rebuilds := d.found.Rebuild()
	if (g.Topic == OwnRoute || g.Topic == MemberState) && d.named(g.Where).LostAddress != "" {
		return about(AddressChanged)
	}
	switch g.Topic {
	case KubeAPIServer:
		return about(HostUnreachable, APIServerNotReady)
	case HostState:
		return about(HostUnreachable)
	case OwnRoute:
		return about(NotRead)
	case Certificates:
		return d.has(PKIMissing, NotInstalled)
	case MemberHistory, MemberMetrics, MemberCondition: // they have one port
		if d.named(g.Where).OtherEtcd && d.has(NotInstalled, Interrupted) { // another installer need not open it
			return true
		}
		if d.hasGap(g.Where, MemberMetrics) && g.Topic != MemberMetrics || about(NotCompared) && d.named(g.Where).Member.HistoryError != "" {
			return true
		}
	case KeyHash:
		return about(NotCompared) || d.has(AuthDenied)
	case MemberState:
		return (about(HostUnreachable, MemberFailing, MemberStarting, NotRead) || d.has(AuthDenied) && d.named(g.Where).Member.Denied) && !d.hasGap(g.Where, OwnRoute)
	}
	return rebuilds && !d.Undecided && d.isDoubt(g)
}

// isDoubt reports whether Rebuild names a gap.
func (d *diagnosis) isDoubt(g Gap) bool {
	return d.hidesWrites(g) || g.Topic == FormerMachines
}

// gaps adds one finding for each place with readings that have failed, also those of a member itself.
func (d *diagnosis) gaps() {
	var added Findings
	for _, g := range d.Gaps {
		if d.told(g) {
			continue
		}
		// No other reading would show the problem that one of these can hide.
		warning := !slices.Contains([]Topic{Ledger, FormerMember, SnapshotTimer}, g.Topic)
		if g.Topic == KubernetesObjects && d.kubernetes() == WritesUnknown {
			warning = false
		}
		at := slices.IndexFunc(added, func(f Finding) bool { return f.Where == g.Where && f.Warning == warning })
		if at >= 0 {
			added[at].What += "; " + g.cause()
			continue
		}
		added = append(added, Finding{
			Where: g.Where, Code: NotRead, Warning: warning, Needs: Inspection, Next: status, What: g.cause(),
			Remedy: cmp.Or(g.Hint, "correct the cause, and "+status.run()+" again"),
		})
	}
	for _, f := range added {
		at := len(d.found)
		for !f.Warning && at > 0 && d.found[at-1].Warning { // a problem comes before the closing warnings
			at--
		}
		d.found = slices.Insert(d.found, at, f)
	}
	for _, h := range d.only(func(h host) bool { return h.Member.CheckSkipped != "" && len(d.serving()) >= len(d.Voters) }) {
		next := Command{Logs, h.Name}
		d.add(Finding{
			Where: h.Name, Code: NotRead, Warning: true, Needs: Inspection, Next: next,
			What:   "the member has given up its last search for wrong data: " + h.Member.CheckSkipped,
			Remedy: "it tries again every minute; if this lasts, " + next.run(),
		})
	}
}
