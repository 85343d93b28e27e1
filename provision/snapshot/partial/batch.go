package partial

import (
	"cmp"
	"slices"
)

const (
	// A batch stays well below the default limits of a transaction, 128 operations and 1.5 MiB, so that it
	// delays other writes little. The journal of an interrupted run lacks at most one batch.
	batchKeys  = 64
	batchBytes = 512 << 10
	// inFlightBytes also counts the copies of an owner in several transactions.
	inFlightBytes = 8 * batchBytes
)

func (p *Plan) size(writes ...Write) (bytes int) {
	for _, w := range writes {
		if w.Action != Delete {
			bytes += len(p.wanted[w.Key].value)
		}
	}
	return bytes
}

// batch returns the first of the writes, which have one wave and one rank. It splits a family only if that alone is too large.
func (p *Plan) batch(writes []Write) []Write {
	size, boundary := 0, 0
	for i, w := range writes {
		if w.wave != writes[0].wave || w.rank != writes[0].rank {
			return writes[:i]
		}
		if i > 0 && w.family != writes[i-1].family {
			boundary = i
		}
		if size += p.size(w); i == batchKeys || i > 0 && size > batchBytes {
			return writes[:cmp.Or(boundary, i)]
		}
	}
	return writes
}

// transaction is a list of writes in which each follows its prerequisites.
type transaction []Write

func (t transaction) with(writes ...Write) transaction {
	t = slices.Clone(t)
	for _, w := range writes {
		if !slices.Contains(t, w) {
			t = append(t, w)
		}
	}
	return t
}

// repeatsResource reports a transaction of which a watch can miss a part: Kubernetes resumes a watch after the
// revision of the last event. Only objects have prerequisites, so any other key is alone in its transaction.
func (p *Plan) repeatsResource(t transaction) bool {
	for i, w := range t {
		sameResource := func(other Write) bool { return p.wanted[other.Key].key.Resource == p.wanted[w.Key].key.Resource }
		if slices.ContainsFunc(t[:i], sameResource) {
			return true
		}
	}
	return false
}

// transactions divides a batch into transactions that can be committed in any order. Each one contains the prerequisites
// of its keys: the first commit writes a shared owner, and its comparison fails in the others. To wait for the owner instead
// would give its controller a round trip in which to create the dependents again. An owner is never written without its
// current ReplicaSet or ControllerRevision, which the controller creates within milliseconds.
//
// A write is left for the next call if it has the resource of a prerequisite, or exceeds inFlightBytes. The first one never is.
func (p *Plan) transactions(batch []Write) (all []transaction) {
	needs, size := map[string]transaction{}, 0
	for _, w := range batch {
		var own transaction
		for _, key := range p.prerequisites(w.Key) {
			own = own.with(needs[key]...) // empty for a key of an earlier batch, and at the end of a cycle
			if len(needs[key]) > 0 {
				own = own.with(needs[p.current[key]]...)
			}
		}
		own = own.with(w)
		if needs[w.Key] = own; p.repeatsResource(own) {
			continue
		}
		fits := func(t transaction) bool { return t[len(t)-1].family == w.family && !p.repeatsResource(t.with(own...)) }
		if i := slices.IndexFunc(all, fits); i >= 0 {
			size -= p.size(all[i]...)
			all[i] = all[i].with(own...)
			size += p.size(all[i]...)
		} else if len(all) == 0 || size+p.size(own...) <= inFlightBytes {
			all, size = append(all, own), size+p.size(own...)
		}
	}
	return all
}
