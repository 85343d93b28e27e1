package partial

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"muster/cmd/muster/internal/kubeobject"
	"muster/provision/keyname"
)

// The order of the writes follows from three facts about Kubernetes.
//
// The garbage collector deletes an object whose owners do not exist, so owners come first.
//
// It also remembers the UIDs of deleted owners. If it sees a Pod before its ReplicaSet, it examines
// the ReplicaSet, takes the restored Deployment for deleted, and deletes the ReplicaSet. Therefore
// the dependents of an object that has an owner itself come in a later wave, after a pause.
//
// The kube-apiserver refuses new objects in a namespace that does not exist. Therefore a missing
// namespace comes last: until then no controller can replace an object that is not yet restored.

// place is the position of a write.
type place struct {
	wave int
	// family is the key of the first owner that is written too, or else the key itself. A family
	// shares a transaction if it fits, so that a Deployment does not create another ReplicaSet.
	family string
	depth  int
}

// The waves after those of owners and their dependents.
const (
	unknownOwnersWave = 1000 + iota
	namespaceWave
)

// unreadableWaves place the objects whose owners are unknown, because their value is encrypted.
var unreadableWaves = map[string]int{
	"replicasets": 1, "jobs": 1, "controllerrevisions": 1, "endpointslices": 1,
	"pods": unknownOwnersWave, "secrets": unknownOwnersWave, "configmaps": unknownOwnersWave, "persistentvolumeclaims": unknownOwnersWave,
}

// ownerKeys returns the keys of the objects in the source, by UID.
func (p *Plan) ownerKeys() map[string]string {
	keys := map[string]string{}
	for key, v := range p.source.related {
		if v.UID != "" {
			keys[v.UID] = key
		}
	}
	return keys
}

// leaveOutOrphans leaves out the objects that the garbage collector would delete again.
func (p *Plan) leaveOutOrphans(owners map[string]string) {
	remains := func(owner kubeobject.Owner) bool {
		key, known := owners[owner.UID]
		now := p.present[key]
		return !known || p.wanted[key] != nil || now != nil && !now.Deleting && (now.UID == owner.UID || now.UID == "")
	}
	for before := -1; before != len(p.wanted); {
		before = len(p.wanted)
		for _, key := range slices.Sorted(maps.Keys(p.wanted)) {
			if of := p.wanted[key].Owners; len(of) > 0 && !slices.ContainsFunc(of, remains) {
				p.leaveOut(key, p.orphanReason(owners[of[0].UID]))
			}
		}
	}
}

func (p *Plan) orphanReason(owner string) string {
	state := "is missing"
	if now := p.present[owner]; now != nil && now.Deleting {
		state = "is being deleted"
	} else if now != nil {
		state = "was created again with another UID"
	}
	return "its owner " + keyname.Printable(owner) + " " + state + ", so the garbage collector would delete it"
}

// order sets Writes.
func (p *Plan) order(owners map[string]string) {
	places := map[string]place{}
	var placeOf func(key string) place
	placeOf = func(key string) place {
		if known, ok := places[key]; ok {
			return known
		}
		at, v, resource := place{family: key}, p.wanted[key], p.source.name(key).Resource
		if resource == namespaces && p.present[key] == nil {
			at.wave = namespaceWave
		} else if v.EncryptedWith != "" {
			at.wave = unreadableWaves[resource]
		}
		places[key] = at // ends a cycle of owners
		for _, owner := range v.Owners {
			ownerKey := owners[owner.UID]
			if p.wanted[ownerKey] == nil {
				continue
			}
			after := placeOf(ownerKey)
			if after.depth++; len(p.wanted[ownerKey].Owners) > 0 {
				after.wave++
			}
			if cmp.Or(cmp.Compare(after.wave, at.wave), cmp.Compare(after.depth, at.depth)) > 0 {
				at = after
			}
		}
		places[key] = at
		return at
	}
	for _, key := range slices.Sorted(maps.Keys(p.wanted)) {
		w := Write{Key: key, Action: Create, place: placeOf(key)}
		if p.present[key] != nil {
			w.Action = Reset
		}
		p.Writes = append(p.Writes, w)
	}
	slices.SortStableFunc(p.Writes, func(a, b Write) int {
		return cmp.Or(cmp.Compare(a.wave, b.wave), strings.Compare(a.family, b.family), cmp.Compare(a.depth, b.depth))
	})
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
		if size += len(p.wanted[w.Key].value); i == txnKeys || i > 0 && size > txnBytes {
			return writes[:cmp.Or(boundary, i)]
		}
	}
	return writes
}
