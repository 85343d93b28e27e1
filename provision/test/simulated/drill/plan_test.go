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
	// scheduled is a snapshot on one host, which is newer than that of the operator.
	scheduled bool
	// etcd is the server in place of musterd.
	etcd bool
	// busy makes the client write while commands run.
	busy bool
	// mistake happens to the healthy cluster, before the accidents. It has no cause if there is none.
	mistake   accident
	accidents []accident
	// jobs say where the commands run, in their order. Without any, all run on the workstation.
	jobs []job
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
		{name: "host destroyed", weight: 4, ofHosts: true, cause: (*episode).destroy, variants: []string{sameAddress, newAddress}},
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

// writtenPlans have one situation each in which wrong advice does harm.
func writtenPlans() map[uint64]plan {
	all := slices.Concat(kinds(), laterKinds(), mistakeKinds(), obstacleKinds())
	of := func(name, variant string, victims ...int) accident {
		k := all[slices.IndexFunc(all, func(k kind) bool { return k.name == name })]
		return accident{kind: k, variant: variant, victims: victims, repair: name != "backup store down"}
	}
	unrepaired := func(a accident) accident { a.repair = false; return a }
	return map[uint64]plan{
		9901: {members: 3, continuous: true, accidents: []accident{of(imagesDiffer, "")}},
		9902: {members: 1, continuous: true, snapshot: true, mistake: of("restore drill", sameDirectory), accidents: []accident{of("data emptied", "", 0)}},
		9903: {members: 3, mistake: of("machines cloned", "")},
		9904: {members: 1, snapshot: true, mistake: of("host of another cluster", "")},
		9905: {members: 3, accidents: []accident{of("new operating system", "", 0, 1, 2)}},
		9906: {members: 3, mistake: of("old inventory", "")},
		9907: {members: 3, disks: true, busy: true, mistake: of("inventory edited", newDataDir)},
		9908: {members: 3, mistake: of("inventory edited", "name: controller-0"), accidents: []accident{of("data emptied under the member", "", 1)}},
		9909: {members: 3, continuous: true, accidents: []accident{of("backup store down", ""), of("data emptied", "", 0, 1)}},
		9910: {members: 1, continuous: true, snapshot: true, mistake: of("restore drill", ""), accidents: []accident{of("data emptied under the member", "", 0)}},
		9911: {members: 3, continuous: true, accidents: []accident{of("workstation outdated", "the CA was replaced"), of(imagesDiffer, "")}},
		9912: {members: 3, accidents: []accident{of("client port closed", newSetting, 0, 1, 2)}},
		9913: {members: 3, accidents: []accident{unrepaired(of("host away", memberStopped)), of("SSH refused", noWork, 0, 1, 2)}},
		9914: {members: 1, snapshot: true, scheduled: true, accidents: []accident{unrepaired(of("slow link", noWork)), of("data emptied", "", 0)}},
		9921: {members: 3, etcd: true, accidents: []accident{of(quotaFull, "")}},
		9922: {members: 3, etcd: true, accidents: []accident{of("data damaged", garbledStore, 1)}},
		9931: {members: 3, jobs: []job{{cancelledJob, 2}}, accidents: []accident{of("workstation outdated", newCA), of("data emptied", "", 1)}},
		9932: {members: 1, jobs: []job{{where: cancelledJob}}, accidents: []accident{of("workstation outdated", newCA)}},
		9933: {
			members: 3, jobs: []job{{where: cancelledJob}, {where: outdatedClone}},
			accidents: []accident{of("host destroyed", newAddress, 0), of("command killed", "apply")},
		},
		9934: {members: 1, jobs: []job{{where: freshClone}}, accidents: []accident{of("data set back", "only the data directory", 0)}},
		9915: {members: 1, continuous: true, snapshot: true, accidents: []accident{unrepaired(of("data emptied", "", 0)), of("backup store hidden", noWork)}},
	}
}

func planOf(seed uint64) plan {
	if p, written := writtenPlans()[seed]; written {
		p.seed = seed
		return p
	}
	r := rand.New(rand.NewPCG(seed, 0))
	p := drawPlan(seed, r)
	if *etcdFlag {
		for slices.ContainsFunc(p.accidents, accident.needsMusterd) {
			p = drawPlan(seed, r)
		}
		p.etcd, p.continuous = true, false
	}
	p.jobs = drawJobs(seed, p.members)
	return p
}

// needsMusterd reports an accident of the continuous backup, or one that shows only in the history or the identity of a musterd.
func (a accident) needsMusterd() bool {
	return a.continuous || slices.Contains([]string{"data set back", imagesDiffer, "data cloned", "host returns later", "new operating system"}, a.name)
}

func drawPlan(seed uint64, r *rand.Rand) plan {
	chance := func(percent int) bool { return r.IntN(100) < percent }
	p := plan{seed: seed, members: pick(r, 1, 1, 3, 3, 3, 3, 5), disks: chance(15), continuous: chance(70), snapshot: chance(50), busy: chance(40)}
	urn := p.urn(kinds())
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
	if seed >= firstWithMistakes {
		p.addMistakes(r)
	}
	if seed >= firstWithObstacles {
		p.scheduled = chance(30)
		if chance(40) {
			p.addObstacle(r)
		}
	}
	return p
}

// urn has each kind that fits the cluster as often as its weight says.
func (p plan) urn(kinds []kind) (urn []kind) {
	for _, k := range kinds {
		if !k.peers || p.members > 1 {
			urn = append(urn, slices.Repeat([]kind{k}, k.weight)...)
		}
	}
	return urn
}

// firstWithMistakes keeps the plans of the lower seeds, which are regression tests.
const firstWithMistakes = 10000

func mistakeKinds() []kind {
	return []kind{
		{name: "restore drill", snapshot: true, cause: (*episode).drillRestore, variants: []string{sameDirectory, "in another directory"}},
		{name: "machines cloned", cause: (*episode).cloneMachines},
		{name: "host of another cluster", snapshot: true, cause: (*episode).enterOtherHost, variants: []string{samePlace, "without a backup"}},
		{name: "old inventory", cause: (*episode).useOldInventory, variants: []string{memberAdded, "a member has moved"}},
		{name: "inventory edited", cause: (*episode).editInventory, variants: []string{newDataDir, "name: controller-0", "cluster: " + clusterName}},
	}
}

const imagesDiffer = "images from different moments"

// laterKinds are the accidents that only plans with mistakes have.
func laterKinds() []kind {
	return []kind{
		{name: "new operating system", ofHosts: true, cause: (*episode).reinstall},
		{name: "data emptied under the member", ofHosts: true, cause: (*episode).emptyRunning},
		{name: imagesDiffer, ofHosts: true, cause: (*episode).setAllBack},
	}
}

func (p *plan) addMistakes(r *rand.Rand) {
	if r.IntN(100) < 35 {
		p.mistake.kind = pick(r, mistakeKinds()...)
		if len(p.mistake.variants) > 0 {
			p.mistake.variant = pick(r, p.mistake.variants...)
		}
		p.snapshot = p.snapshot || p.mistake.snapshot
	}
	if a := &p.accidents[r.IntN(len(p.accidents))]; r.IntN(100) < 30 {
		a.kind, a.variant = pick(r, laterKinds()...), ""
		a.victims = slices.Sorted(slices.Values(r.Perm(p.members)[:pick(r, 1, p.members/2+1, p.members)]))
	}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (p plan) has(name string) bool {
	return slices.ContainsFunc(p.accidents, func(a accident) bool { return a.name == name })
}

func (p plan) String() string {
	words := []string{fmt.Sprintf("members: %d", p.members)}
	for word, set := range map[string]bool{
		"data on mount points": p.disks, "continuous backup": p.continuous, "saved snapshot": p.snapshot,
		"scheduled snapshot": p.scheduled, "writes during commands": p.busy, "etcd": p.etcd, "pipeline": p.jobs != nil,
	} {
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
