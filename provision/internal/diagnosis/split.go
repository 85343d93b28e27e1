package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"muster/kvserver/report"
	"muster/provision/base/plural"
	"muster/provision/base/reading"
)

// DivergentKeys compares the newest keys of a member that serves another cluster with those of the inventory's cluster.
type DivergentKeys struct {
	Compared int
	// Missing are the keys that the cluster lacks, and Different those with another value there.
	Missing, Different []string `json:",omitzero"`
}

// sidesOf returns the serving hosts by their cluster, the largest first.
func sidesOf(c *cluster) (sides [][]host) {
	for _, h := range only(c.hosts, func(h host) bool { return h.Serves() && h.AnsweredCluster() != "" }) {
		at := slices.IndexFunc(sides, func(side []host) bool { return side[0].AnsweredCluster() == h.AnsweredCluster() })
		if at < 0 {
			at, sides = len(sides), append(sides, nil)
		}
		sides[at] = append(sides[at], h)
	}
	slices.SortStableFunc(sides, func(a, b []host) int { return len(b) - len(a) })
	return sides
}

// outcasts returns the hosts whose member belongs to another cluster than the inventory's. It returns none if
// muster cannot determine which cluster the inventory means.
func outcasts(c *cluster) []host {
	for _, side := range sidesOf(c) {
		clusterID := side[0].AnsweredCluster()
		others := only(c.serving(), func(h host) bool { return h.Answers() && h.AnsweredCluster() != clusterID })
		hasMajority := 2*len(side) > len(c.hosts)
		othersAreLost := !slices.ContainsFunc(others, func(h host) bool { return !h.Facts.Is(func(f Facts) bool { return f.Unfinished.Lost }) })
		if slices.ContainsFunc(side, host.servesRecorded) && !c.replaced(clusterID) && (hasMajority || othersAreLost) {
			return others
		}
	}
	return nil
}

// Outcasts returns the names of the hosts whose answers say nothing about the cluster of the inventory.
func Outcasts(e Evidence) (all []string) {
	for _, h := range outcasts(newCluster(e)) {
		all = append(all, h.Name)
	}
	return all
}

// without returns the evidence as if the members of some hosts did not run.
func (e Evidence) without(outcasts []host) Evidence {
	if len(outcasts) == 0 {
		return e
	}
	e.Hosts = slices.Clone(e.Hosts)
	for _, outcast := range outcasts {
		h := e.Of(outcast.Name)
		h.Member = reading.Without[Answer](reading.Absent("it serves another cluster, %s", h.AnsweredCluster()))
		h.Metrics, h.History, h.Condition = Reading[Metrics]{}, Reading[report.History]{}, Reading[report.Condition]{}
		h.Ready, h.Hash, h.Data = Reading[bool]{}, Reading[string]{}, Reading[Data]{}
	}
	return e
}

// withoutOutcasts is newCluster for the rules and the verdict: the member of an outcast counts as lost.
func withoutOutcasts(e Evidence) *cluster {
	c := newCluster(e)
	c.apart, c.splitText = outcasts(c), describeSides(sidesOf(c))
	if len(c.apart) == 0 {
		return c
	}
	// restoredByHand needs the answer of a member to which a person has given another directory.
	c.Evidence = e.without(only(c.apart, func(h host) bool { return h.OtherDataDir() == "" }))
	c.records = c.Records()
	c.addHosts()
	c.judgeData()
	return c
}

// describeSides begins the verdict on a split cluster. It is empty for any other.
func describeSides(sides [][]host) string {
	if len(sides) < 2 {
		return ""
	}
	var texts []string
	for _, side := range sides {
		texts = append(texts, fmt.Sprintf("%s on %s", side[0].AnsweredCluster(), names(side, ", ")))
	}
	return fmt.Sprintf("SPLIT: %d clusters accept writes (%s); ", len(sides), strings.Join(texts, "; "))
}

func splitOff(c *cluster) (found Findings) {
	next := Command{Replace, names(c.apart, " ")}
	for _, h := range c.apart {
		save := Command{Ctl, fmt.Sprintf("-- --endpoints %s snapshot save %s.db", h.ClientURL, h.Name)}
		found = append(found, Finding{
			Where: h.Name, Code: Split, Next: next,
			What: fmt.Sprintf("this member serves another cluster (%s, at revision %d), and clients that reach it write there; %s",
				h.AnsweredCluster(), h.Revision(), describeDivergentKeys(h.DivergentKeys)),
			Remedy: fmt.Sprintf("%s, which stops it, renames its data and adds a new member; for a snapshot of its keys, first %s",
				next.run(), save.run()),
		})
	}
	return found
}

func describeDivergentKeys(r Reading[DivergentKeys]) string {
	divergent, ok := r.Get()
	if !ok {
		return "it is unknown which of its keys the others lack"
	}
	const shown = 3
	var parts []string
	for i, keys := range [][]string{divergent.Missing, divergent.Different} {
		if len(keys) == 0 {
			continue
		}
		list := strings.Join(keys[:min(shown, len(keys))], ", ")
		if len(keys) > shown {
			list += ", ..."
		}
		parts = append(parts, fmt.Sprintf([]string{"lack %d (%s)", "have another value for %d (%s)"}[i], len(keys), list))
	}
	if parts == nil {
		parts = []string{"lack none"}
	}
	return fmt.Sprintf("of its %s, the others %s", plural.Of(divergent.Compared, "newest key"), strings.Join(parts, ", and "))
}
