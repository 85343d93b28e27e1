package partial

import (
	"cmp"
	"slices"
	"strings"

	"muster/provision/snapshot/kubeobject"
)

// place is the position of a write. There is a pause between two waves.
type place struct {
	wave, rank int
	// family is the key of the first owner that is written too, or else the key itself. A family
	// shares a transaction if it fits, so that a Deployment does not create another ReplicaSet.
	family string
	depth  int
}

func (a place) compare(b place) int {
	return cmp.Or(cmp.Compare(a.wave, b.wave), cmp.Compare(a.rank, b.rank), strings.Compare(a.family, b.family), cmp.Compare(a.depth, b.depth))
}

// The waves before and after those of owners and their dependents, which begin with 0.
const (
	definitionWave    = -1
	unknownOwnersWave = 1000
	namespaceWave     = 2000
	deletionWave      = 3000
)

// The ranks that precede the other objects of a wave. A claim must exist before a controller can
// create an empty one, and a custom resource is the usual owner of an encrypted object.
const (
	claimRank = iota - 3
	customRank
	encryptedClaimRank
)

// firstPlace returns the place of an object that does not wait for a known one.
func (p *Plan) firstPlace(key string) place {
	at, v := place{family: key}, p.wanted[key]
	switch resource := v.key.Resource; {
	case resource == kubeobject.Namespaces && p.present[key] == nil:
		at.wave = namespaceWave
	case resource == kubeobject.Definitions:
		at.wave = definitionWave
	case v.key.IsCustom():
		at.rank = customRank
	case resource == kubeobject.Claims && !v.encrypted():
		at.rank = claimRank
	case resource == kubeobject.Claims && p.present[v.key.NamespaceKey()] != nil:
		at.rank = encryptedClaimRank
	case v.encrypted() && slices.Contains([]string{"pods", "secrets", "configmaps", kubeobject.Claims, kubeobject.Volumes}, resource):
		at.wave = unknownOwnersWave
	}
	return at
}

// order sets Writes.
func (p *Plan) order() {
	places := map[string]place{}
	var placeOf func(key string) place
	placeOf = func(key string) place {
		if known, ok := places[key]; ok {
			return known
		}
		at, v := p.firstPlace(key), p.wanted[key]
		places[key] = at // ends a cycle of owners
		required, _ := v.required()
		for _, earlier := range append([]string{required}, v.owners...) {
			owner := p.wanted[earlier]
			if owner == nil {
				continue
			}
			after := placeOf(earlier)
			if after.depth++; len(owner.owners) > 0 || owner.encrypted() && p.present[v.key.NamespaceKey()] == nil {
				after.wave++
			}
			if after.compare(at) > 0 || at.depth == 0 && after.wave == at.wave {
				at = after
			}
		}
		places[key] = at
		return at
	}
	for _, key := range p.wanted.keys() {
		w := Write{Key: key, Action: Create, place: placeOf(key)}
		if p.present[key] != nil {
			w.Action = Reset
		}
		p.Writes = append(p.Writes, w)
	}
	p.sortWrites()
}

func (p *Plan) sortWrites() {
	slices.SortStableFunc(p.Writes, func(a, b Write) int { return a.compare(b.place) })
}

// transaction returns the first of the writes that are made together.
func (p *Plan) transaction(writes []Write) []Write {
	size, boundary := 0, 0
	for i, w := range writes {
		if w.wave != writes[0].wave {
			return writes[:i]
		}
		if i > 0 && w.family != writes[i-1].family {
			boundary = i
		}
		if w.Action != Delete {
			size += len(p.wanted[w.Key].value)
		}
		if i == txnKeys || i > 0 && size > txnBytes {
			return writes[:cmp.Or(boundary, i)]
		}
	}
	return writes
}
