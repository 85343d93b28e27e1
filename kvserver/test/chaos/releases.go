package main

import (
	"slices"
	"strings"

	"muster/kvserver/test/chaos/faults"
)

// kindsOf returns the faults of an episode, and whether its members may run earlier releases. Those
// may not recover from faults.Lasting, so clusters take turns.
func (s *stage) kindsOf(episode int) (_ []faults.Kind, mixed bool) {
	without := func(excluded []faults.Kind) []faults.Kind {
		return slices.DeleteFunc(slices.Clone(s.kinds), func(kind faults.Kind) bool { return hasKind(excluded, kind.Name) })
	}
	ofOne, ofSeveral := without(faults.Releases()), without(faults.Lasting())
	if s.options.other != "" && len(ofSeveral) > 0 && (episode/clusterAge%2 == 1 || len(ofOne) == 0) {
		return ofSeveral, true
	}
	return ofOne, false
}

func hasKind(kinds []faults.Kind, name string) bool {
	return slices.ContainsFunc(kinds, func(kind faults.Kind) bool { return kind.Name == name })
}

// binaries are the programs that the members of the present cluster may run.
func (s *stage) binaries() []string {
	if !s.mixed {
		return []string{s.options.musterd}
	}
	return append([]string{s.options.musterd}, strings.Split(s.options.other, ",")...)
}

func (s *stage) plan(episode int) []faults.Step {
	kinds, _ := s.kindsOf(episode)
	steps := faults.Plan(s.options.seed, uint64(episode), kinds, episodeLength)
	if episode%clusterAge == 0 && hasKind(kinds, faults.BackAndForth) { // before the first flush of the stores
		steps = slices.Insert(steps, 0, faults.Step{Faults: []faults.Fault{{Kind: faults.BackAndForth}}, Settle: true})
	}
	return steps
}
