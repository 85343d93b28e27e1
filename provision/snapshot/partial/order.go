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
	// shares a batch if it fits, so that the controller of the owner does not create the dependents again.
	family string
	depth  int
	// siblingRank is -1 for a value of Plan.current, which follows its owner directly.
	siblingRank int
}

func (a place) compare(b place) int {
	return cmp.Or(cmp.Compare(a.wave, b.wave), cmp.Compare(a.rank, b.rank), strings.Compare(a.family, b.family),
		cmp.Compare(a.depth, b.depth), cmp.Compare(a.siblingRank, b.siblingRank))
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

// prerequisites returns the wanted keys that must not be written later than a key.
func (p *Plan) prerequisites(key string) []string {
	v := p.wanted[key]
	if v == nil { // an undo deletes it
		return nil
	}
	required, _ := v.required()
	keys := append([]string{required}, v.owners...)
	if p.firstPlace(key).rank == encryptedClaimRank {
		// The StatefulSet may own the claim. If that has an owner itself, the claim would come a wave too late.
		keys = append(keys, slices.DeleteFunc(likelyStatefulSets(v.key), func(set string) bool {
			return p.wanted[set] != nil && len(p.wanted[set].owners) > 0
		})...)
	}
	return slices.DeleteFunc(keys, func(key string) bool { return p.wanted[key] == nil })
}

// findCurrent sets current. Of encrypted objects it takes the one that was created last, which is wrong only after a rollback.
func (p *Plan) findCurrent() {
	p.current = map[string]string{}
	for _, key := range p.wanted.keys() {
		v := p.wanted[key]
		if v.key.Resource != "replicasets" && v.key.Resource != "controllerrevisions" || len(v.owners) == 0 {
			continue
		}
		other := p.wanted[p.current[v.owners[0]]]
		if other == nil || cmp.Or(cmp.Compare(v.Rollout, other.Rollout), cmp.Compare(v.created, other.created)) > 0 {
			p.current[v.owners[0]] = key
		}
	}
}

// order sets Writes.
func (p *Plan) order() {
	p.findCurrent()
	places := map[string]place{}
	var placeOf func(key string) place
	placeOf = func(key string) place {
		if known, ok := places[key]; ok {
			return known
		}
		at, v := p.firstPlace(key), p.wanted[key]
		places[key] = at // ends a cycle of owners
		for _, earlier := range p.prerequisites(key) {
			owner, after := p.wanted[earlier], placeOf(earlier)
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
		if owners := p.wanted[key].owners; len(owners) > 0 && p.current[owners[0]] == key {
			w.siblingRank = -1
		}
		p.Writes = append(p.Writes, w)
	}
	p.sortWrites()
}

func (p *Plan) sortWrites() {
	slices.SortStableFunc(p.Writes, func(a, b Write) int { return a.compare(b.place) })
}
