package diagnosis

import (
	"fmt"
	"slices"

	"muster/kvserver/report"
)

// wrongData finds members whose keys differ although their history is the same. Each gets the finding of the surest sign.
func wrongData(c *cluster) (found Findings) {
	byKeys, refused := refusedStarts(c)
	if !refused {
		byKeys = differentKeys(c)
	}
	for _, f := range slices.Concat(corruptAlarms(c), damagedValues(c), byKeys) {
		if _, named := found.About(f.Where); !named || f.Where == Cluster {
			found = append(found, f)
		}
	}
	return found
}

func hasWrongData(c *cluster, name string) bool {
	_, found := wrongData(c).About(name)
	return found
}

func corruptAlarms(c *cluster) (found Findings) {
	for _, id := range slices.DeleteFunc(c.alarmed("CORRUPT"), isSeal) {
		f := Finding{Where: hostOf(c, id), Code: DataDiffers}
		f.What = "alarm CORRUPT: the data of this member differs from that of the others, and all writes are refused"
		f.Next = Command{Replace, f.Where}
		f.Remedy = f.Next.run()
		if f.Where == Cluster {
			f.What = fmt.Sprintf("alarm CORRUPT about member %s, which no host has; all writes are refused", id)
			f.Next, f.Needs = disarm, Inspection
			f.Remedy = "if no other finding reports different data, run " + disarm.String()
		}
		found = append(found, f)
	}
	return found
}

// damagedValues finds the members that still run although they have read a wrong value.
func damagedValues(c *cluster) (found Findings) {
	isDamaged := func(condition report.Condition) bool { return condition.Damage != "" }
	sound := only(c.serving(), func(h host) bool { return !h.Condition.Is(isDamaged) })
	for _, h := range c.hosts {
		condition, ok := h.Condition.Get()
		if !ok || !isDamaged(condition) {
			continue
		}
		f := Finding{Where: h.Name, Code: DataDiffers, What: condition.Damage, Next: Command{Replace, h.Name}}
		f.Remedy = f.Next.run()
		if len(sound) <= len(c.voters)/2 {
			f.Next, f.Needs = status, Inspection
			f.Remedy = "no majority of sound members can replace it: bring the other members back, " +
				"or write that key again and compact the history, or restore a backup"
		}
		found = append(found, f)
	}
	return found
}

// uncomparedKeys leaves a member that refuses muster's user to the rule on authentication.
func uncomparedKeys(c *cluster) (found Findings) {
	for _, h := range only(c.hosts, func(h host) bool { return h.Hash.Failed() && !h.denied() }) {
		found = append(found, Finding{
			Where: h.Name, Code: NotCompared, Needs: Inspection, Next: status, Remedy: status.run() + " again",
			What: "the keys of this member could not be compared with those of the others: " + h.Hash.Reason(),
		})
	}
	return found
}

func (h host) isHashed() bool { return h.Hash.Present() }

// hashDiffers is false unless both members have hashed their keys.
func (h host) hashDiffers(other host) bool {
	own, ok := h.Hash.Get()
	return ok && other.Hash.Is(func(hash string) bool { return hash != own })
}

// mayBeCopy reports that the store is, or may be, an unconfirmed copy of that of another member.
func (h host) mayBeCopy() bool {
	return h.Condition.Failed() || h.Condition.Is(func(condition report.Condition) bool { return condition.Copied })
}

// differentKeys names the members that a majority contradicts. A copy does not count: it has the wrong values of its source.
func differentKeys(c *cluster) Findings {
	hashed := only(c.hosts, host.isHashed)
	for _, candidate := range hashed {
		right := only(hashed, func(h host) bool { return !h.hashDiffers(candidate) && !h.mayBeCopy() })
		if len(right) > len(c.voters)/2 {
			return outvoted(hashed, right)
		}
	}
	doubting := only(c.hosts, func(h host) bool {
		return h.Condition.Is(func(condition report.Condition) bool { return condition.Undecided })
	})
	switch {
	case len(hashed) > 0 && slices.ContainsFunc(hashed, hashed[0].hashDiffers):
		return undecidedKeys(c, hashed[0], "the keys of "+names(hashed, ", ")+" differ, and no majority agrees")
	case len(doubting) > 0 && len(hashed) < len(c.voters):
		return undecidedKeys(c, doubting[0], doubting[0].Name+" has found different keys on which no majority agrees, "+
			"and a member that was not compared now may have the only right ones")
	}
	return nil
}

func outvoted(hashed, right []host) (found Findings) {
	for _, h := range only(hashed, right[0].hashDiffers) {
		next := Command{Replace, h.Name}
		found = append(found, Finding{
			Where: h.Name, Code: DataDiffers, Remedy: next.run(), Next: next,
			What: "the keys of this member differ from those of " + names(right, ", "),
		})
	}
	return found
}

// undecidedKeys blocks, because a replacement could remove the last member with the right keys.
func undecidedKeys(c *cluster, first host, what string) (found Findings) {
	if copies := only(c.hosts, func(h host) bool { return h.mayBeCopy() && h.isHashed() }); len(copies) > 0 {
		what += "; the data of " + names(copies, ", ") + " does not count, because it may be a copy of the inconsistent data"
	}
	found = append(found, Finding{
		Where: Cluster, Code: DataDiffers, Blocks: true, Needs: Choice, Next: recoverFrom(first), What: what,
		Remedy: "find out which member has the right data, and run muster recover --from HOST with it",
	})
	return found
}
