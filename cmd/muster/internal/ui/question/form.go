// Package question has the form in which the dangerous commands ask, and fills it in for each of them.
package question

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"muster/provision/inventory"
	"muster/provision/plan"
)

// Form is what a person must know to answer. Each fact stands once, and an empty one is left out.
type Form struct {
	// Title says what happens to which cluster, and Hosts on which machines.
	Title string
	Hosts []inventory.Host
	// First is what the operator must have done.
	First string
	Lost  []string
	// Pause is how long clients wait, and After how many members may fail afterwards.
	Pause, After string
	Notes        []string
	Undo         string
	// Instead is the safe way.
	Instead string
	// Risks stand last, above the question.
	Risks []plan.Risk
	// Details are whole lines for -o wide and for logs. They come first, so that the facts stay beside the question.
	Details string
	// Name is the answer that continues; empty if that is y.
	Name string
}

// Text returns the lines above the question.
func (f Form) Text() string {
	var hosts []string
	for _, h := range f.Hosts {
		if h.Name == h.Address {
			hosts = append(hosts, h.Name)
		} else {
			hosts = append(hosts, fmt.Sprintf("%s (%s)", h.Name, h.Address))
		}
	}
	text := f.Title + "\n"
	add := func(label string, facts ...string) {
		for _, fact := range facts {
			if fact != "" {
				text += fmt.Sprintf("  %-7s %s\n", label+":", fact)
			}
		}
	}
	add("hosts", strings.Join(hosts, ", "))
	add("first", f.First)
	add("lost", f.Lost...)
	add("pause", f.Pause)
	add("after", f.After)
	add("note", f.Notes...)
	add("undo", f.Undo)
	add("safer", f.Instead)
	return text + RisksText(f.Risks)
}

// spare is the number of further members that may fail. It is negative without a quorum.
func spare(voters, working int) int { return working - (voters/2 + 1) }

// tolerance describes a cluster of which some voters are known to work.
func tolerance(voters, working int) string {
	text := count(voters, "member")
	if working < voters {
		text += fmt.Sprintf(", %d known to work", working)
	}
	switch n := spare(voters, working); {
	case n > 0:
		return text + "; tolerates " + count(n, "failure")
	case n < 0:
		return text + ": TOO FEW FOR A QUORUM"
	case voters == 1:
		return text + "; its failure stops the cluster"
	}
	return text + ": ONE FAILURE THEN STOPS THE CLUSTER"
}

func allWork(c *inventory.Cluster) string { return tolerance(len(c.Hosts), len(c.Hosts)) }

const noPause = "none"

// Pauses reports whether the form states a pause.
func (f Form) Pauses() bool { return !strings.HasPrefix(f.Pause, noPause) }

// withKubernetes adds the restart of the kube-apiservers, one at a time, to the pause of the members.
func withKubernetes(pause string, apiServers int) string {
	const stops = "KUBERNETES STOPS while its only kube-apiserver restarts"
	switch {
	case apiServers != 1:
		return pause
	case strings.HasPrefix(pause, noPause):
		return stops
	}
	return pause + "; " + stops
}

// apiServersOf is the number of machines on which the inventory expects a kube-apiserver.
func apiServersOf(c *inventory.Cluster) int {
	return len(strings.FieldsFunc(ControlPlane(c), func(r rune) bool { return r == ',' }))
}

// restartPause is the pause of restarts one at a time. Fewer than three members have no quorum meanwhile.
func restartPause(members int) string {
	if members < 3 {
		return "while a member restarts"
	}
	return "none; members restart one at a time"
}

func named(c *inventory.Cluster, names ...string) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(c.Hosts), func(h inventory.Host) bool { return !slices.Contains(names, h.Name) })
}

// ControlPlane lists the machines on which the inventory expects a kube-apiserver.
func ControlPlane(c *inventory.Cluster) string {
	var names []string
	for _, h := range c.Hosts {
		if c.Topology == inventory.Stacked {
			names = append(names, h.Name)
		}
	}
	for _, a := range c.Callers() {
		if !slices.Contains(names, a.Name) {
			names = append(names, a.Name)
		}
	}
	return strings.Join(names, ", ")
}

// controlPlaneOn is ControlPlane for a form, which has listed the hosts.
func controlPlaneOn(c *inventory.Cluster) string {
	machines := ControlPlane(c)
	if c.Topology == inventory.Stacked && strings.Count(machines, ", ") < len(c.Hosts) {
		return "these hosts"
	}
	return machines
}

func count(n int, what string) string { return english.Plural(n, what, "") }
