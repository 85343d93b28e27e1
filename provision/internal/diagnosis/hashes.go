package diagnosis

import "slices"

// differentKeys names the members that a majority contradicts. A copy is no witness: it has the wrong values of its source.
func (d *diagnosis) differentKeys() {
	hashed := d.only(func(h host) bool { return h.Member.Hash != "" })
	for _, candidate := range hashed {
		right := d.only(func(h host) bool { return h.Member.Hash == candidate.Member.Hash && !h.Member.Copied })
		if len(right) > len(d.Voters)/2 {
			d.outvoted(hashed, right)
			return
		}
	}
	differ := slices.ContainsFunc(hashed, func(h host) bool { return h.Member.Hash != hashed[0].Member.Hash })
	doubting := d.only(func(h host) bool { return h.Member.Undecided })
	switch {
	case differ:
		d.undecidedKeys(hashed[0], "the keys of "+names(hashed, ", ")+" differ, and no majority agrees")
	case len(doubting) > 0 && len(hashed) < len(d.Voters):
		d.undecidedKeys(doubting[0], doubting[0].Name+" has found different keys on which no majority agrees, and a member that was not compared now may have the only right ones")
	}
}

func (d *diagnosis) outvoted(hashed, right []host) {
	for _, h := range hashed {
		if next := (Command{Replace, h.Name}); h.Member.Hash != right[0].Member.Hash && !d.hasWrongData(h) {
			d.add(Finding{Where: h.Name, Code: DataDiffers, What: "the keys of this member differ from those of " + names(right, ", "), Remedy: next.run(), Next: next})
		}
	}
}

// undecidedKeys blocks, because a replacement could remove the last member with the right keys.
func (d *diagnosis) undecidedKeys(first host, what string) {
	if copies := d.only(func(h host) bool { return h.Member.Copied && h.Member.Hash != "" }); len(copies) > 0 {
		what += "; the data of " + names(copies, ", ") + " does not count, because it may be a copy of the wrong data"
	}
	d.add(Finding{
		Where: Cluster, Code: DataDiffers, Blocks: true, Needs: Choice, Next: recoverFrom(first), What: what,
		Remedy: "find out which member has the right data, and run muster recover --from HOST with it",
	})
}
