package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Writes says whether clients can write. Scripts depend on the values.
type Writes string

// The answers to that question.
const (
	WritesWork    Writes = "yes"
	WritesFail    Writes = "no"
	WritesUnknown Writes = "unknown"
)

// Verdict says whether clients can write now, and how many more members may fail.
type Verdict struct {
	Writes Writes
	// Kubernetes says whether a kube-apiserver can store. It is empty if muster knows none.
	Kubernetes Writes
	// Serving and MayFail count only the voters that are known to work.
	Voters, Serving, MayFail int
	Text                     string
}

// unknown reports whether neither the member nor the leader shows if the member works.
func (h Host) unknown() bool {
	m := h.Member
	return (m.Unknown || h.Unreachable != "" && m.ID == "") && !m.Heard && m.Silent == 0
}

// works reports whether the member is known to help with the quorum.
func (h Host) works() bool {
	m := h.Member
	return (m.Serves || m.Unknown && m.Heard && m.Lag < longLag) && m.Pending < hangingDisk
}

// tally has the names of the voters, by what is known of them.
type tally struct{ working, down, unknown []string }

func (d *diagnosis) tally() (t tally) {
	for _, v := range d.Voters {
		switch h := d.named(v.Name); {
		case slices.ContainsFunc(d.apart, func(h host) bool { return h.Name == v.Name }):
			t.down = append(t.down, v.Name)
		case slices.Contains(d.Outsiders, v.Name) || h.works():
			t.working = append(t.working, v.Name)
		case h.Name == "" || h.unknown() && h.Member.Pending < hangingDisk:
			t.unknown = append(t.unknown, cmp.Or(v.Name, v.PeerURL))
		default:
			t.down = append(t.down, v.Name)
		}
	}
	return t
}

func (d *diagnosis) quorum() int { return len(d.Voters)/2 + 1 }

// lacksQuorum reports whether the members that are known to be down leave no majority.
func (d *diagnosis) lacksQuorum() bool { return len(d.Voters)-len(d.tally().down) < d.quorum() }

func (d *diagnosis) leaderless() []host {
	return d.only(func(h host) bool { return h.Member.Leaderless })
}

// VerdictOf returns the verdict on a cluster with its findings.
func VerdictOf(cluster string, o Observation, found Findings) Verdict {
	d := withoutOutcasts(o)
	d.found = found
	t := d.tally()
	v := Verdict{Writes: WritesUnknown, Voters: len(d.Voters), Serving: len(t.working)}
	unasked := strings.Join(t.unknown, ", ") + " could not be asked"
	_, elsewhere := found.With(OtherCluster, NotInstalled).First()
	switch serves := len(d.serving()) > 0; {
	case elsewhere:
		v.Text = "UNKNOWN whether " + cluster + " serves: the hosts of this inventory are not its members"
	case d.lacksQuorum() && (!serves || d.has(DiskHangs)):
		v.Writes, v.Text = WritesFail, "NO QUORUM: writes fail"
	case d.splitText != "" && len(d.apart) == 0:
		v.Writes, v.Serving, v.Text = WritesWork, len(d.sides()[0]), "a person must choose one of them"
	case serves:
		v.Serving = max(v.Serving, d.quorum()) // a member serves only with a majority
		v.MayFail = max(0, v.Serving-d.quorum()-len(d.workingWithWrongData()))
		v.Writes, v.Text = d.service(cluster, v)
		if len(t.unknown) > 0 {
			v.Text += "; " + unasked
		}
		for _, f := range found.With(APIServerLockedOut) {
			if d.kubernetes() != WritesFail {
				v.Text += "; THE KUBE-APISERVER ON " + f.Where + " CANNOT USE IT"
			}
		}
		v.Text += d.unexamined()
	case len(d.leaderless()) > 0:
		v.Text = "NO QUORUM among the members that answer: writes through " + names(d.leaderless(), ", ") + " fail; " + unasked
	default:
		v.Text = "UNKNOWN whether " + cluster + " serves: " + unasked
	}
	v = d.withKubernetes(v)
	v.Text = d.splitText + v.Text
	return v
}

// workingWithWrongData returns the members that can stop by themselves at any moment.
func (d *diagnosis) workingWithWrongData() []host {
	return d.only(func(h host) bool { return h.works() && d.hasWrongData(h) })
}

// service describes a cluster that has a quorum.
func (d *diagnosis) service(cluster string, v Verdict) (Writes, string) {
	with := fmt.Sprintf("with %d of %d members; ", v.Serving, v.Voters)
	switch {
	case v.MayFail > 0:
		with += fmt.Sprintf("%d may fail", v.MayFail)
	case len(d.workingWithWrongData()) > 0:
		with += "none may fail, because " + names(d.workingWithWrongData(), ", ") + " must be repaired first"
	case v.Serving < v.Voters:
		with += "one more failure stops it"
	default:
		with += "one failure stops it"
	}
	if fragile := d.only(func(h host) bool {
		_, found := d.found.Having(NoRestart).About(h.Name)
		return (found || h.damageAtStart() != "") && h.Member.Serves
	}); len(fragile) > 0 {
		with += ", but " + names(fragile, ", ") + " would not start again"
	}
	for _, alarm := range []string{"CORRUPT", "NOSPACE"} {
		if len(d.alarmed(alarm)) > 0 {
			return WritesFail, fmt.Sprintf("WRITES ARE BLOCKED by the alarm %s: %s serves only reads, %s", alarm, cluster, with)
		}
	}
	if !slices.ContainsFunc(d.serving(), func(h host) bool { return h.Member.ID != "" }) {
		return WritesUnknown, fmt.Sprintf("UNKNOWN whether clients can connect: %s has a quorum %s", cluster, with)
	}
	return WritesWork, cluster + " serves " + with
}

// unexamined ends a verdict with what is missing from it.
func (d *diagnosis) unexamined() string {
	switch away := d.only(func(h host) bool { return h.Unreachable != "" && h.works() }); {
	case len(away) == len(d.hosts):
		return "; the hosts were not examined"
	case len(away) > 0:
		return "; not examined: " + names(away, ", ")
	case d.has(NotRead):
		return "; some checks were not possible"
	}
	return ""
}

// Health is the state of one member. Scripts depend on the values.
type Health string

// The states of a member.
const (
	Healthy       Health = "ok"
	Degraded      Health = "degraded"
	Failing       Health = "failing"
	HealthUnknown Health = "unknown"
	// Empty is a new host, whose member has not been added yet.
	Empty Health = "empty"
)

// HealthOf returns the state of the member of a host.
func HealthOf(h Host, found Findings) Health {
	_, wrong := found.With(DataDiffers).About(h.Name)
	_, apart := found.With(Split).About(h.Name)
	_, weak := found.Having(Degrades).About(h.Name)
	_, wasMember := found.With(MemberEmptied).About(h.Name)
	switch m := h.Member; {
	case dataOf(h).state == bare && !h.Started && !wasMember && len(found.With(MembersDiffer)) > 0:
		return Empty
	case wrong || apart || len(m.Alarms) > 0 || m.Pending >= hangingDisk:
		return Failing
	case h.unknown() || h.works() && m.ID == "":
		return HealthUnknown
	case !m.Serves:
		return Failing
	case weak || dataOf(h).lost():
		return Degraded
	}
	return Healthy
}

// Complaint returns what a member that answers says is wrong with it; empty for nothing.
func Complaint(errors []string, hasLeader bool) string {
	if len(errors) == 0 && !hasLeader {
		return "no leader"
	}
	return strings.Join(errors, ", ")
}

// TroubleOf says why the member of a host is not healthy; empty if it is.
func TroubleOf(h Host, found Findings) string {
	if h.Unreachable != "" {
		return "host unreachable: " + h.Unreachable
	}
	wrong, _ := found.With(DataDiffers, Split).About(h.Name)
	return cmp.Or(h.Member.Problem, h.Member.Complaint, wrong.What)
}

// unexplained reports each unhealthy member if no other rule has found a problem.
func (d *diagnosis) unexplained() {
	if _, found := d.found.First(); found {
		return
	}
	for _, h := range slices.Backward(d.hosts) {
		if trouble, next := TroubleOf(h.Host, d.found), (Command{Logs, h.Name}); trouble != "" {
			f := Finding{Where: h.Name, Code: MemberFailing, What: "the member is not healthy: " + trouble, Needs: Inspection, Next: next, Remedy: next.run()}
			d.found = slices.Insert(d.found, 0, f)
		}
	}
}
