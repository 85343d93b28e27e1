package growthlimit

import "slices"

// The parent is the cause if more directories than these grow at once, or one after the other.
const (
	maxAtOnce = 8
	maxInTurn = 3
)

// grow adds live bytes, which may be negative, to an account and its ancestors. Growth that is
// already refused is not held against a wider prefix.
func (g *Guard) grow(a *account, bytes int64) {
	for refused := false; a != nil; a = a.parent {
		a.Grown, a.Freed = max(0, a.Grown+bytes), max(0, a.Freed-bytes)
		a.Removed += max(0, -bytes)
		if refused = refused || a.closed(); refused {
			continue
		}
		g.addToRound(a, bytes)
		if a.Allowance != nil {
			*a.Allowance -= bytes
		}
	}
}

func (g *Guard) addToRound(a *account, bytes int64) {
	bytes = max(bytes, -a.Round)
	a.Round += bytes
	if a.parent == nil {
		g.round += bytes
	}
}

// judgeLive follows a write that has added live bytes to an account.
func (g *Guard) judgeLive(a *account) {
	if g.round > g.room()/2 {
		g.endRound()
	}
	for a != nil && (a.Allowance == nil || *a.Allowance > 0) {
		a = a.parent
	}
	if a == nil {
		return
	}
	// A flood in one directory may have used up the allowance of a wide suspect.
	if narrower := a.causes(); len(narrower) == 1 && narrower[0].Round > g.room()/16 {
		a = narrower[0]
	}
	g.begin(a, NewKeys)
	a.Limit.ofLiveGrowth(a)
}

// endRound makes suspects of the prefixes that explain the growth in the round. If they go on in the
// same way, their allowances end when half of the room that the round began with is left.
func (g *Guard) endRound() {
	factor := float64(g.room()-g.round) / float64(2*g.round)
	for _, resource := range largest(g.resources) {
		for _, a := range resource.causes() {
			if allowance := int64(factor * float64(a.Round)); a.Allowance == nil || allowance < *a.Allowance {
				a.Allowance = &allowance
			}
			for ; a != nil; a = a.parent {
				a.Blamed = true
			}
		}
	}
	g.round = 0
	for _, a := range g.accounts {
		a.Round = 0
	}
}

// causes returns the narrowest accounts that explain most of the growth of a in this round.
func (a *account) causes() (causes []*account) {
	growing := largest(a.Children)
	if len(growing) > maxAtOnce {
		return []*account{a}
	}
	var explained, earlier int64
	for _, child := range a.Children {
		if slices.Contains(growing, child) {
			explained += child.Round
			causes = append(causes, child.causes()...)
		} else if child.Blamed {
			earlier++
		}
	}
	if explained <= a.Round/2 || earlier >= maxInTurn {
		return []*account{a}
	}
	return causes
}

// largest returns the accounts that have grown by more than a third as much as the first of them.
func largest(accounts []*account) []*account {
	var most int64
	for _, a := range accounts {
		most = max(most, a.Round)
	}
	return slices.DeleteFunc(slices.Clone(accounts), func(a *account) bool { return a.Round <= most/3 })
}

// acquitAncestors takes the growth of a newly limited account out of the wider prefixes.
func (g *Guard) acquitAncestors(a *account) {
	a.Allowance = nil
	for bytes := a.Round; a != nil; a = a.parent {
		g.addToRound(a, -bytes)
		if a.Allowance != nil {
			*a.Allowance += bytes
		}
	}
}
