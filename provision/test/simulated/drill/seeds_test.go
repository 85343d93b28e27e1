//go:build linux

package drill

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"muster/kvserver/test/support/randomtest"
)

// fixedSeeds returns the written plans, and the seeds that are regression tests.
func fixedSeeds() []uint64 {
	return append(slices.Sorted(maps.Keys(writtenPlans())), // 9909 waits longest, so it must not start last
		3100185, 6, 11, 45, 48, 74, 84, 93, 99, 159, 183, 265, 1340, 1748, 1769, 2142, 2175, 6912, 700103, 800090, 800188, 900232, 1400039,
		2265525192, 5000061, 5000099)
}

func chosenSeeds(t *testing.T) (seeds []uint64) {
	for _, word := range strings.Fields(strings.ReplaceAll(*seedsFlag, ",", " ")) {
		seed, err := strconv.ParseUint(word, 10, 64)
		if err != nil {
			t.Fatalf("-drill.seeds: %v", err)
		}
		seeds = append(seeds, seed)
	}
	switch {
	case len(seeds) > 0:
		return seeds
	case *episodesFlag == 0 && *fixedFlag:
		return fixedSeeds()
	case *episodesFlag == 0:
		return sample(randomtest.New(t))
	}
	first := *seedFlag
	if first == 0 {
		first = firstWithObstacles + randomtest.Seed(t)
	}
	if first < firstWithObstacles {
		t.Logf("the seeds below %d have no obstacles and no scheduled snapshots", firstWithObstacles)
	}
	t.Logf("%d episodes from seed %d", *episodesFlag, first)
	for i := range uint64(*episodesFlag) {
		seeds = append(seeds, first+i)
	}
	return seeds
}

// sample returns few fixed seeds that have every kind of accident and every size of cluster. The
// first choice is random, so each fixed seed is in some samples.
func sample(random *rand.Rand) []uint64 {
	rest, seen := fixedSeeds(), map[string]bool{}
	random.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	adds := func(seed uint64) int {
		return len(slices.DeleteFunc(planOf(seed).features(), func(name string) bool { return seen[name] }))
	}
	for next := rest[0]; adds(next) > 0; next = slices.MaxFunc(rest, func(a, b uint64) int { return cmp.Compare(adds(a), adds(b)) }) {
		for _, name := range planOf(next).features() {
			seen[name] = true
		}
		rest = slices.DeleteFunc(rest, func(seed uint64) bool { return seed == next })
	}
	return slices.DeleteFunc(fixedSeeds(), func(seed uint64) bool { return slices.Contains(rest, seed) })
}

func (p plan) features() []string {
	names := []string{strconv.Itoa(p.members), p.mistake.name}
	for _, a := range p.accidents {
		if p.etcd {
			a.name += " in etcd"
		}
		names = append(names, a.name)
	}
	for _, j := range p.jobs {
		names = append(names, j.where)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func TestSampleCoversEveryAccident(t *testing.T) {
	var seen []string
	for _, seed := range sample(randomtest.New(t)) {
		seen = append(seen, planOf(seed).features()...)
	}
	want := []string{"1", "3", "5", outdatedClone, cancelledJob}
	for _, k := range slices.Concat(kinds(), laterKinds(), mistakeKinds(), obstacleKinds()) {
		want = append(want, k.name)
	}
	if missing := slices.DeleteFunc(want, func(name string) bool { return slices.Contains(seen, name) }); len(missing) > 0 {
		t.Errorf("no episode has these accidents or sizes: %q", missing)
	}
}
