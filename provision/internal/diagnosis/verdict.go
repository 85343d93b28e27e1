package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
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

// tally has the names of the voters, by what is known of them.
type tally struct{ working, down, unknown []string }

func (c *cluster) tally() (t tally) {
	for _, v := range c.voters {
		switch h := c.named(v.Name); {
		case slices.ContainsFunc(c.apart, func(h host) bool { return h.Name == v.Name }):
			t.down = append(t.down, v.Name)
		case slices.ContainsFunc(c.HealthyUnlisted(), func(m UnlistedMember) bool { return m.Name == v.Name }) || h.works():
			t.working = append(t.working, v.Name)
		case h.Name == "" || h.unknown() && !h.diskHangs():
			t.unknown = append(t.unknown, cmp.Or(v.Name, v.PeerURL))
		default:
			t.down = append(t.down, v.Name)
		}
	}
	return t
}

// lacksQuorum reports whether the members that are known to be down leave no majority.
func (c *cluster) lacksQuorum() bool { return len(c.voters)-len(c.tally().down) < c.quorum() }

func leaderlessHosts(c *cluster) []host {
	return only(c.hosts, func(h host) bool { return h.leaderless() })
}

// VerdictOf returns the verdict on a cluster with its findings.
func VerdictOf(name string, e Evidence, found Findings) Verdict {
	c := withoutOutcasts(e)
	t := c.tally()
	v := Verdict{Writes: WritesUnknown, Voters: len(c.voters), Serving: len(t.working)}
	unasked := strings.Join(t.unknown, ", ") + " " + english.PluralWord(len(t.unknown), "is", "are") + " unreachable"
	_, elsewhere := found.With(OtherCluster, NotInstalled).First()
	switch serves := c.Serves(); {
	case elsewhere:
		v.Text = "UNKNOWN whether " + name + " is available: the hosts of this inventory are not its members"
	case c.lacksQuorum() && (!serves || found.has(DiskHangs)):
		v.Writes, v.Text = WritesFail, name+" is unavailable: NO QUORUM, writes fail"
	case c.splitText != "" && len(c.apart) == 0:
		v.Writes, v.Serving, v.Text = WritesWork, len(sidesOf(c)[0]), "a person must choose one of them"
	case serves:
		v.Serving = max(v.Serving, c.quorum()) // a member serves only with a majority
		v.MayFail = max(0, v.Serving-c.quorum()-len(workingWithWrongData(c, found)))
		v.Writes, v.Text = describeService(c, found, name, v, len(t.unknown))
		if len(t.unknown) > 0 {
			v.Text += "; " + unasked
		}
		for _, f := range found.With(APIServerLockedOut) {
			if kubernetesWrites(c) != WritesFail {
				v.Text += "; THE KUBE-APISERVER ON " + f.Where + " CANNOT USE IT"
			}
		}
		v.Text += unexamined(c, found)
	case len(leaderlessHosts(c)) > 0:
		v.Text = "NO QUORUM among the members that answer: writes through " + names(leaderlessHosts(c), ", ") + " fail; " + unasked
	default:
		v.Text = "UNKNOWN whether " + name + " is available: " + unasked
	}
	v = withKubernetes(c, found, v)
	v.Text = c.splitText + v.Text
	return v
}

// workingWithWrongData returns the members that can stop by themselves at any moment.
func workingWithWrongData(c *cluster, found Findings) []host {
	return only(c.hosts, func(h host) bool {
		_, isWrong := found.With(DataDiffers).About(h.Name)
		return isWrong && h.works()
	})
}

// describeService describes a cluster that has a quorum. unknown is the number of voters that may be up or down.
func describeService(c *cluster, found Findings, name string, v Verdict, unknown int) (Writes, string) {
	with := fmt.Sprintf("%d of %d members %s up; tolerates ", v.Serving, v.Voters, english.PluralWord(v.Serving, "is", "are"))
	damaged := workingWithWrongData(c, found)
	switch {
	case v.MayFail > 0:
		with += english.Plural(v.MayFail, "failure", "")
	case len(damaged) > 0:
		with += "no failure until " + names(damaged, ", ") + " is repaired"
	default:
		with += "no failure"
	}
	if fragile := only(c.hosts, func(h host) bool {
		_, cannot := found.Having(NoRestart).About(h.Name)
		return (cannot || h.damageAtStart() != "") && h.Serves()
	}); len(fragile) > 0 {
		with += ", but " + names(fragile, ", ") + " would not start again"
	}
	for _, alarm := range []string{"CORRUPT", "NOSPACE"} {
		if len(c.alarmed(alarm)) > 0 {
			return WritesFail, fmt.Sprintf("WRITES ARE BLOCKED by the alarm %s: %s accepts only reads; %s", alarm, name, with)
		}
	}
	if !slices.ContainsFunc(c.serving(), func(h host) bool { return h.Answers() }) {
		return WritesUnknown, fmt.Sprintf("UNKNOWN whether clients can connect: %s has a quorum; %s", name, with)
	}
	state := "healthy"
	if _, hasProblem := found.First(); hasProblem || unknown > 0 || found.has(NotRead) {
		state = "available"
	}
	if v.Serving+unknown < v.Voters || len(damaged) > 0 {
		state = "degraded"
	}
	return WritesWork, name + " is " + state + ": " + with
}

// unexamined ends a verdict with what is missing from it.
func unexamined(c *cluster, found Findings) string {
	switch away := only(c.hosts, func(h host) bool { return h.IsUnreachable() && h.works() }); {
	case len(away) == len(c.hosts):
		return "; the hosts were not examined"
	case len(away) > 0:
		return "; not examined: " + names(away, ", ")
	case found.has(NotRead):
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

// MemberState is the state of the member of one host.
type MemberState struct {
	Health Health
	// Trouble says why it is not healthy; empty if it is.
	Trouble string
}

// MemberStates returns one for each host.
func MemberStates(e Evidence, found Findings) (all []MemberState) {
	for _, h := range newCluster(e).hosts {
		wrong, _ := found.With(DataDiffers, Split).About(h.Name)
		all = append(all, MemberState{Health: healthOf(h, found), Trouble: cmp.Or(h.trouble(), wrong.What)})
	}
	return all
}

func healthOf(h host, found Findings) Health {
	_, wrong := found.With(DataDiffers, Split).About(h.Name)
	_, weak := found.Having(Degrades).About(h.Name)
	_, wasMember := found.With(MemberEmptied).About(h.Name)
	examined, ok := h.withFacts()
	isNew := ok && h.data.state == bare && !examined.Started && !wasMember
	switch {
	case isNew && found.has(MembersDiffer):
		return Empty
	case wrong || len(h.Alarms()) > 0 || h.diskHangs():
		return Failing
	case h.unknown() || h.works() && !h.Answers():
		return HealthUnknown
	case !h.Serves():
		return Failing
	case weak || h.data.lost():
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

// trouble says what the readings of a host show to be wrong with its member; empty for nothing.
func (h host) trouble() string {
	switch v, answered := h.view(); {
	case h.Facts.FailedFor(CommandFailed):
		return "host not examined: " + h.Facts.Reason()
	case h.IsUnreachable():
		return "host unreachable: " + h.Facts.Reason()
	case answered && h.problem() == "":
		return Complaint(v.Errors, v.Leader != 0)
	}
	return h.problem()
}

// unexplainedMembers reports each unhealthy member. Any other problem hides it.
func unexplainedMembers(c *cluster) (found Findings) {
	for _, h := range slices.Backward(c.hosts) { // each takes the first place
		if trouble, next := h.trouble(), (Command{Logs, h.Name}); trouble != "" {
			found = append(found, Finding{
				Where: h.Name, Code: MemberFailing, Needs: Inspection, Next: next, place: first,
				What: "the member is not healthy: " + trouble, Remedy: next.run(),
			})
		}
	}
	return found
}
