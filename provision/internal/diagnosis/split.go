package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"muster/provision/base/plural"
)

// Surplus compares the newest keys of a member that serves another cluster with those of the inventory's cluster.
type Surplus struct {
	Compared int
	// Missing are the keys that the cluster lacks, and Different those with another value there.
	Missing, Different []string `json:",omitzero"`
}

// sides returns the serving hosts by their cluster, the largest first.
func (d *diagnosis) sides() (sides [][]host) {
	for _, h := range d.only(func(h host) bool { return h.Member.Serves && h.Member.ClusterID != "" }) {
		at := slices.IndexFunc(sides, func(side []host) bool { return side[0].Member.ClusterID == h.Member.ClusterID })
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
func (d *diagnosis) outcasts() []host {
	sides := d.sides()
	for _, side := range sides {
		cluster := side[0].Member.ClusterID
		others := d.only(func(h host) bool { return h.Member.Serves && h.Member.ClusterID != "" && h.Member.ClusterID != cluster })
		hasMajority := 2*len(side) > len(d.hosts)
		othersAreLost := !slices.ContainsFunc(others, func(h host) bool { return !h.Unfinished.Lost })
		if slices.ContainsFunc(side, host.servesRecorded) && !d.replaced(cluster) && (hasMajority || othersAreLost) {
			return others
		}
	}
	return nil
}

// Outcasts returns the names of the hosts whose answers say nothing about the cluster of the inventory.
func Outcasts(o Observation) (all []string) {
	for _, h := range newDiagnosis(o).outcasts() {
		all = append(all, h.Name)
	}
	return all
}

// withoutOutcasts is newDiagnosis for the rules and the verdict: the member of an outcast counts as lost.
func withoutOutcasts(o Observation) *diagnosis {
	whole := newDiagnosis(o)
	outcasts := whole.outcasts()
	isOutcast := func(name string) bool {
		return slices.ContainsFunc(outcasts, func(h host) bool { return h.Name == name })
	}
	o.Hosts = slices.Clone(o.Hosts)
	for i, h := range o.Hosts {
		if isOutcast(h.Name) && h.Settings.DataDir == "" { // restoredByHand needs the answer of the others
			o.Hosts[i].Member, o.Hosts[i].Data = Member{Problem: "it serves another cluster, " + h.Member.ClusterID}, nil
		}
	}
	d := newDiagnosis(o)
	for i, h := range d.hosts {
		if isOutcast(h.Name) {
			d.hosts[i].data = data{state: foreign, cause: h.Member.Problem}
		}
	}
	d.apart, d.splitText = outcasts, describeSides(whole.sides())
	return d
}

// describeSides begins the verdict on a split cluster. It is empty for any other.
func describeSides(sides [][]host) string {
	if len(sides) < 2 {
		return ""
	}
	var texts []string
	for _, side := range sides {
		texts = append(texts, fmt.Sprintf("%s on %s", side[0].Member.ClusterID, names(side, ", ")))
	}
	return fmt.Sprintf("SPLIT: %d clusters accept writes (%s); ", len(sides), strings.Join(texts, "; "))
}

func (d *diagnosis) splitOff() {
	next := Command{Replace, names(d.apart, " ")}
	for _, h := range d.apart {
		save := Command{Ctl, fmt.Sprintf("-- --endpoints %s snapshot save %s.db", h.ClientURL, h.Name)}
		d.add(Finding{
			Where: h.Name, Code: Split, Next: next,
			What: fmt.Sprintf("this member serves another cluster (%s, at revision %d), and clients that reach it write there; %s",
				h.Member.ClusterID, h.Member.Revision, describeSurplus(h.Surplus)),
			Remedy: fmt.Sprintf("%s, which stops it, moves its data aside and adds a new member; for a snapshot of its keys, first %s",
				next.run(), save.run()),
		})
	}
}

func describeSurplus(r Reading[Surplus]) string {
	if r.State != Present {
		return "it is unknown which of its keys the others lack"
	}
	const shown = 3
	var parts []string
	for i, keys := range [][]string{r.Value.Missing, r.Value.Different} {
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
	return fmt.Sprintf("of its %s, the others %s", plural.Of(r.Value.Compared, "newest key"), strings.Join(parts, ", and "))
}
