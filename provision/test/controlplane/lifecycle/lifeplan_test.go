package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// layout is how a cluster of TestLife begins.
type layout struct {
	members int
	// A stacked cluster has kube-apiservers in pods on its controllers, and a bucket.
	stacked bool
	// apart gives the kube-apiservers machines of their own.
	apart bool
	pods  bool
	// events adds a second cluster on the same controllers.
	events bool
	sudo   bool
	disk   bool
	bucket bool
	// released installs the cluster with the last release.
	released bool
}

// values returns the value of each dimension.
func (l layout) values() []string {
	either := func(is bool, yes, no string) string { return map[bool]string{true: yes, false: no}[is] }
	return []string{
		either(l.stacked, "stacked", "external"),
		fmt.Sprint("members=", l.members),
		either(l.apart, "apart", "on-controllers"),
		either(l.pods, "pods", "units"),
		either(l.events, "events", "one-cluster"),
		either(l.sudo, "sudo", "root"),
		either(l.disk, "data-disk", "one-disk"),
		either(l.bucket, "bucket", "directory"),
		either(l.released, "released", "current"),
	}
}

// The jobs of an administrator.
const (
	reboot   = "reboot"
	grow     = "grow"
	shrink   = "shrink"
	remove   = "remove"
	replace  = "replace"
	move     = "move"
	stepwise = "move-stepwise"
	renew    = "renew"
	rotate   = "rotate"
	setting  = "setting"
	upgrade  = "upgrade"
	verify   = "verify"
	restore  = "restore"
	// readdress is a further job of some seeds.
	readdress = "move-network"
)

var (
	// drawnJobs are those of which each seed has jobsPerSeed.
	drawnJobs = []string{reboot, grow, shrink, remove, replace, move, stepwise, renew, rotate, setting, upgrade, verify, restore}
	allJobs   = append(slices.Clone(drawnJobs), readdress)
)

// membersAfter returns 0 if a cluster of that size cannot do the job.
func membersAfter(job string, members int) int {
	switch {
	case job == grow && members >= 5, job == replace && members < 3:
		return 0
	case job == grow:
		return members + 1 + members%2
	case job == shrink:
		return max(0, members-1-members%2)
	case job == remove:
		return members - 1
	}
	return members
}

// plan is what a seed has chosen.
type plan struct {
	layout
	network
	jobs []string
}

func (p plan) values() []string { return slices.Concat(p.layout.values(), p.network.values()) }

func (p plan) String() string {
	return strings.Join(p.values(), " ") + ": " + strings.Join(p.jobs, " ")
}

func (p plan) possible() bool {
	members := p.members
	for _, job := range p.jobs {
		if members = membersAfter(job, members); members == 0 {
			return false
		}
	}
	return true
}

// mostMembers is the highest number of members that run at once, in all clusters.
func (p plan) mostMembers() int {
	members, most := p.members, p.members
	for _, job := range p.jobs {
		if job == move || job == stepwise {
			most = max(most, 2*members)
		}
		members = membersAfter(job, members)
		most = max(most, members)
	}
	if p.events {
		return 2 * most
	}
	return most
}

const (
	jobsPerSeed = 8
	// deck is the number of seeds among which the values of a dimension are dealt. Any 20
	// consecutive seeds contain a whole deck.
	deck = 10
)

func planOf(seed uint64) plan {
	dealer := rand.New(rand.NewPCG(seed/deck, 0))
	card := func() int { return dealer.Perm(deck)[seed%deck] }
	p := plan{layout: layout{
		members: [deck]int{1, 1, 3, 3, 3, 3, 3, 3, 5, 5}[card()],
		stacked: card() < 3, apart: card() < 6, pods: card() < 5, events: card() < 3,
	}, network: networkOf(seed)}
	login := card()
	p.sudo, p.password = login < 5, login < 2
	p.disk, p.bucket, p.released = card() < 5, card() < 4, card() < 3
	if p.stacked {
		p.apart, p.pods, p.bucket = false, true, true
	}
	random, due := rand.New(rand.NewPCG(seed, 1)), drawnJobs[seed%uint64(len(drawnJobs))]
	// The new release has a plan for the hosts until they are upgraded, so that comes first.
	for !slices.Contains(p.jobs, due) || !p.possible() || p.released && p.jobs[0] != upgrade {
		p.jobs = nil
		for _, i := range random.Perm(len(drawnJobs))[:jobsPerSeed] {
			p.jobs = append(p.jobs, drawnJobs[i])
		}
	}
	if card() < 4 {
		p.jobs = slices.Insert(p.jobs, 1+random.IntN(jobsPerSeed), readdress)
	}
	return p
}

func TestAnyTwentySeedsCoverEverything(t *testing.T) {
	wanted := slices.Concat(allJobs, layout{members: 1}.values(), layout{members: 3}.values(), layout{5, true, true, true, true, true, true, true, true}.values(),
		network{extra: "none", family: "IPv4", naming: "addresses"}.values(), network{true, "second", "IPv6", "DNS", true, true, true, true, ""}.values(),
		[]string{"extra=virtual", "both", "hosts", "aliases"})
	var chosen [][]string
	for seed := range uint64(3000) {
		p := planOf(seed)
		if again := planOf(seed); again.String() != p.String() || len(p.jobs) < jobsPerSeed {
			t.Fatalf("seed %d chooses %v, and then %v", seed, p, again)
		}
		if chosen = append(chosen, slices.Concat(p.values(), p.jobs)); len(chosen) < 20 {
			continue
		}
		covered := slices.Concat(chosen[len(chosen)-20:]...)
		for _, value := range wanted {
			if !slices.Contains(covered, value) {
				t.Fatalf("the 20 seeds up to %d lack %s", seed, value)
			}
		}
	}
}

func TestMostMembers(t *testing.T) {
	for want, p := range map[int]plan{
		3:  {layout: layout{members: 3}, jobs: []string{shrink, move}},
		6:  {layout: layout{members: 3}, jobs: []string{stepwise, grow}},
		20: {layout: layout{members: 3, events: true}, jobs: []string{grow, move, shrink}},
	} {
		if got := p.mostMembers(); got != want {
			t.Errorf("%v: %d members, want %d", p, got, want)
		}
	}
}
