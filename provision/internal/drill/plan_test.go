//go:build linux

package drill

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// plan is everything about an episode that its seed decides.
type plan struct {
	seed    uint64
	members int
	// disks makes each data directory a mount point.
	disks bool
	// continuous is a continuous backup; snapshot is one that the operator has saved.
	continuous, snapshot bool
	// busy makes the client write while commands run.
	busy      bool
	accidents []accident
}

// kind is a kind of accident.
type kind struct {
	name     string
	variants []string
	cause    func(*episode, accident)
	// weight is how often it is chosen, relative to the others.
	weight int
	// ofHosts is set if it happens to some of the hosts; the others are what it requires.
	ofHosts, disks, continuous, snapshot, peers bool
}

type accident struct {
	kind
	variant string
	victims []int
	// victimsFirst stops all hosts. The victims start first, and the client tries them.
	victimsFirst bool
	// writes lets the client write afterwards, and repair calls the operator before the next accident.
	writes, repair bool
	// number makes further choices.
	number int
}

func kinds() []kind {
	return []kind{
		{name: "host killed", weight: 2, ofHosts: true, cause: (*episode).kill, variants: []string{staysOff, "boots again"}},
		{name: "host destroyed", weight: 4, ofHosts: true, cause: (*episode).destroy, variants: []string{sameAddress, "the next one has a new address"}},
		{name: "host returns later", weight: 3, ofHosts: true, cause: (*episode).loseForNow},
		{name: "data emptied", weight: 4, ofHosts: true, cause: (*episode).empty},
		{name: "data unmounted", weight: 2, ofHosts: true, disks: true, cause: (*episode).unmount},
		{name: "data damaged", weight: 3, ofHosts: true, cause: (*episode).damage, variants: []string{garbledIdentity, garbledStore, deletedLog}},
		{name: "data set back", weight: 4, ofHosts: true, cause: (*episode).setBack, variants: []string{wholeMachine, "only the data directory"}},
		{name: "data cloned", weight: 2, ofHosts: true, peers: true, cause: (*episode).clone},
		{name: "disk full", weight: 2, ofHosts: true, disks: true, cause: (*episode).fillDisks},
		{name: quotaFull, weight: 2, cause: (*episode).fillQuota},
		{name: "certificates expired", weight: 2, ofHosts: true, cause: (*episode).expire, variants: []string{everywhere, onHosts, onWorkstation}},
		{name: "addresses changed", weight: 2, ofHosts: true, cause: (*episode).move, variants: []string{inventoryCorrected, "the inventory has the old ones"}},
		{name: "clock stepped", weight: 1, ofHosts: true, cause: (*episode).stepClocks},
		{name: "backup store down", weight: 2, continuous: true, cause: (*episode).stopStore},
		{name: "backup object missing", weight: 2, continuous: true, cause: (*episode).deleteObject},
		{name: "workstation lost", weight: 2, cause: (*episode).loseWorkstation, variants: []string{pkiCopied, "there is no copy"}},
		{name: "workstation outdated", weight: 2, cause: (*episode).outdateWorkstation, variants: []string{newCA, "certificates were renewed"}},
		{name: "command killed", weight: 4, snapshot: true, cause: (*episode).killCommand, variants: []string{nextRepair, nextRepair, "apply", "restore", "certs rotate-ca"}},
		{name: applyByPipeline, weight: 3, cause: (*episode).applyBlindly},
		{name: "restore of an old snapshot", weight: 2, snapshot: true, cause: (*episode).goBack, variants: []string{"once", twice}},
	}
}

const (
	quotaFull       = "quota full"
	applyByPipeline = "apply by a pipeline"
)

func planOf(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 0))
	chance := func(percent int) bool { return r.IntN(100) < percent }
	p := plan{seed: seed, members: pick(r, 1, 1, 3, 3, 3, 3, 5), disks: chance(15), continuous: chance(70), snapshot: chance(50), busy: chance(40)}
	var urn []kind
	for _, k := range kinds() {
		if !k.peers || p.members > 1 {
			urn = append(urn, slices.Repeat([]kind{k}, k.weight)...)
		}
	}
	for range pick(r, 1, 2, 2, 3, 3) {
		a := accident{kind: pick(r, urn...), victimsFirst: chance(50), writes: chance(60), repair: chance(30), number: r.IntN(1000)}
		if len(a.variants) > 0 {
			a.variant = pick(r, a.variants...)
		}
		if a.ofHosts {
			count := pick(r, 1, max(1, p.members/2), p.members/2+1, p.members/2+1, p.members)
			if a.peers {
				count = min(count, p.members-1)
			}
			a.victims = slices.Sorted(slices.Values(r.Perm(p.members)[:count]))
		}
		p.disks, p.continuous, p.snapshot = p.disks || a.disks, p.continuous || a.continuous, p.snapshot || a.snapshot
		p.accidents = append(p.accidents, a)
	}
	// These two only matter after another accident that is not repaired yet.
	for i, a := range p.accidents {
		if a.name == applyByPipeline || a.variant == nextRepair {
			last := len(p.accidents) - 1
			p.accidents[i], p.accidents[last] = p.accidents[last], a
			p.accidents[max(0, last-1)].repair = false
			break
		}
	}
	p.accidents[len(p.accidents)-1].repair = true
	return p
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (p plan) has(name string) bool {
	return slices.ContainsFunc(p.accidents, func(a accident) bool { return a.name == name })
}

func (p plan) String() string {
	words := []string{fmt.Sprintf("members: %d", p.members)}
	for word, set := range map[string]bool{"data on mount points": p.disks, "continuous backup": p.continuous, "saved snapshot": p.snapshot, "writes during commands": p.busy} {
		if set {
			words = append(words, word)
		}
	}
	slices.Sort(words[1:])
	return strings.Join(words, ", ")
}

func (a accident) String() string {
	text := a.name
	if a.ofHosts {
		text += fmt.Sprint(" ", a.victims)
	}
	if a.variant != "" {
		text += " (" + a.variant + ")"
	}
	return text
}
