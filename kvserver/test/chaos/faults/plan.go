// Package faults is what goes wrong in an episode: which faults, when and for
// how long follows from a seed.
package faults

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// Fault is one thing that goes wrong.
type Fault struct {
	Kind string
	// Length is how long it lasts, as far as it has a length.
	Length time.Duration
	// Choice decides what the kind leaves open: which member, how bad.
	Choice uint64
}

func (f Fault) String() string {
	return fmt.Sprintf("%s %v", f.Kind, f.Length.Round(time.Millisecond))
}

// Step is faults that happen at the same time.
type Step struct {
	// Quiet is how long the clients work undisturbed before.
	Quiet  time.Duration
	Faults []Fault
	// Settle has the next step wait until all members are healthy.
	Settle bool
}

// Name is the kinds of the step's faults.
func (s Step) Name() string {
	var kinds []string
	for _, fault := range s.Faults {
		kinds = append(kinds, fault.Kind)
	}
	return strings.Join(kinds, " + ")
}

// usualRecovery is what the plan allows for the time until a cluster is healthy.
const usualRecovery = 500 * time.Millisecond

// Plan makes up the steps of one episode. The same seed, episode and kinds give
// the same plan.
func Plan(seed, episode uint64, kinds []Kind, length time.Duration) []Step {
	random := rand.New(rand.NewPCG(seed, episode))
	var steps []Step
	for planned := time.Duration(0); planned < length; {
		step := Step{Settle: random.IntN(4) > 0, Quiet: 200*time.Millisecond + rand64(random, time.Second)}
		count := 1
		if random.IntN(3) == 0 {
			count = 2
		}
		longest := time.Duration(0)
		for range count {
			kind := pick(random, kinds)
			fault := Fault{Kind: kind.Name, Choice: random.Uint64(), Length: kind.Shortest + rand64(random, kind.Longest-kind.Shortest)}
			longest = max(longest, fault.Length+kind.Takes)
			step.Faults = append(step.Faults, fault)
			if kind.Alone {
				step.Faults = step.Faults[len(step.Faults)-1:]
				step.Settle = true
				break
			}
		}
		planned += step.Quiet + longest + usualRecovery
		steps = append(steps, step)
	}
	return steps
}

func rand64(random *rand.Rand, below time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(below) + 1))
}

func pick(random *rand.Rand, kinds []Kind) Kind {
	total := 0
	for _, kind := range kinds {
		total += kind.Weight
	}
	at := random.IntN(total)
	for _, kind := range kinds {
		if at -= kind.Weight; at < 0 {
			return kind
		}
	}
	return kinds[0]
}
