package partial

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"muster/provision/snapshot/kubeobject"
)

// The functions named against... return why a write would do harm or not last, or else nothing.

const createdAgain = "it was created again, and is another object"

// same reports whether two values of a key are of one object. An encrypted object is the same only
// if its key was never deleted.
func (p *Plan) same(old, now *version) bool {
	if old.encrypted() || now.encrypted() {
		return bytes.Equal(old.value, now.value) || old.created == now.created && !p.foreign(old)
	}
	return old.UID == now.UID || now.UID == ""
}

// foreign reports whether an object is from another Kubernetes cluster.
func (p *Plan) foreign(v *version) bool {
	old, now := p.source.related[v.systemKey()], p.present[v.systemKey()]
	switch {
	case old == nil || now == nil || bytes.Equal(old.value, now.value):
		return false
	case old.encrypted() || now.encrypted():
		return old.created != now.created || p.otherStore()
	}
	return old.UID != now.UID
}

func (p *Plan) otherStore() bool {
	return p.source.ClusterID != "" && p.source.ClusterID != p.clusterID
}

func (p *Plan) againstReset(old, now *version) string {
	switch resource := old.key.Resource; {
	case !p.same(old, now) && now.Volume != "":
		return createdAgain + ", which uses " + now.volumeKey()
	case !p.same(old, now):
		return createdAgain
	case now.Deleting:
		return "it is being deleted; restore it when it is gone"
	case resource == allocations:
		return "it records the addresses that are in use now"
	case !now.isObject():
	case resource == kubeobject.Claims, resource == kubeobject.Volumes, resource == "volumeattachments":
		return "an earlier state could release, detach or delete the volume"
	case IsRecord(resource):
		return "it records what runs now"
	case p.derivedFrom(old) != "":
		return "a controller derives it from " + p.derivedFrom(old)
	case old.DeletesClaims && old.Replicas < now.Replicas:
		return "it has fewer replicas in the backup, and would delete the claims of the others"
	case !old.encrypted() && slices.ContainsFunc(now.Versions, func(v string) bool { return !slices.Contains(old.Versions, v) }):
		return "it has a new version now, in which objects may be stored"
	}
	return ""
}

// checkObjects finds the writes whose effect depends on fields that cannot be read.
func (p *Plan) checkObjects(context.Context, *Store) error {
	for _, key := range p.wanted.keys() {
		old, now := p.wanted[key], p.present[key]
		switch blindReset := now != nil && (old.encrypted() || now.encrypted()); {
		case old.key.Root == "" && kubeobject.HasMagic(old.value):
			p.doubt(key, "it is an object of Kubernetes below an unknown prefix; --etcd-prefix names that")
		case old.key.Resource == kubeobject.Volumes && old.encrypted():
			p.doubt(key, "it is encrypted; without its claim, the reclaim policy Delete would delete the data")
		case old.key.Resource == "statefulsets" && blindReset:
			p.doubt(key, "it is encrypted; with fewer replicas and whenScaled: Delete it would delete claims")
		case old.key.Resource == kubeobject.Definitions && blindReset:
			p.doubt(key, "it is encrypted, and may lack a version in which objects are stored")
		case p.seemsTerminating(old):
			p.doubt(key, "its encrypted namespace has lost the default ServiceAccount, and is probably Terminating")
		}
	}
	return nil
}

func (p *Plan) seemsTerminating(v *version) bool {
	namespace, account := p.present[v.key.NamespaceKey()], v.defaultAccountKey()
	return namespace != nil && namespace.encrypted() && p.source.related[account] != nil && p.present[account] == nil
}

// leaveOutDependents repeats until every wanted object has what it depends on.
func (p *Plan) leaveOutDependents() {
	for before := -1; before != len(p.wanted); {
		before = len(p.wanted)
		for _, key := range p.wanted.keys() {
			v := p.wanted[key]
			if reason := cmp.Or(p.againstContainers(v), p.againstOrphan(v), p.againstReferences(v), p.againstDouble(key), p.againstSecondRun(key)); reason != "" {
				p.leaveOut(key, reason)
			}
		}
	}
}

// future returns the value of a key after the restore.
func (p *Plan) future(key string) *version { return cmp.Or(p.wanted[key], p.present[key]) }

// absence says why a key will have no object after the restore; empty if it will. If exact, it must
// be the object of the backup.
func (p *Plan) absence(key string, exact bool) string {
	switch old, then := p.source.related[key], p.future(key); {
	case then == nil:
		return key + " is missing"
	case then.Deleting:
		return key + " is being deleted"
	case exact && (old == nil || !p.same(old, then)):
		return key + " was created again with another UID"
	}
	return ""
}

func (p *Plan) againstContainers(v *version) string {
	for _, container := range v.key.Containers() {
		if why := p.absence(container, false); why != "" && v.isObject() && p.source.related[container] != nil {
			if p.present[container] == nil && p.source.selected[container] == nil {
				why += "; add it with --key"
			}
			return why
		}
	}
	if d := p.future(v.key.DefinitionKey()); d != nil && len(d.Versions) > 0 && v.APIVersion != "" && !slices.Contains(d.Versions, v.APIVersion) {
		return "its definition no longer has " + v.APIVersion + ", so the resource could not be listed"
	}
	return ""
}

func (p *Plan) againstOrphan(v *version) string {
	if len(v.owners) == 0 || slices.ContainsFunc(v.owners, func(owner string) bool { return owner == "" || p.absence(owner, true) == "" }) {
		return ""
	}
	return "its owner " + p.absence(v.owners[0], true) + ", so the garbage collector would delete it"
}

func (p *Plan) againstReferences(v *version) string {
	if key, uid := v.required(); key != "" {
		why := p.absence(key, uid != "")
		if why == "" && uid != "" && cmp.Or(p.future(key).UID, uid) != uid {
			why = key + " has another UID"
		}
		if why != "" {
			return why + ", so Kubernetes would delete it"
		}
	}
	if volume := p.future(v.volumeKey()); volume != nil && volume.Claim.UID != "" && volume.Claim.UID != v.UID {
		return "its volume " + v.volumeKey() + " now belongs to another claim"
	}
	return ""
}

// againstDouble is about objects that a controller has replaced by the time they are written. The
// controller would then delete one of the two, possibly the one that works.
func (p *Plan) againstDouble(key string) string {
	v := p.wanted[key]
	if p.present[key] != nil || p.present[v.key.NamespaceKey()] == nil || v.key.Resource == "jobs" {
		return ""
	}
	isRevision := v.key.Resource == "replicasets" || v.key.Resource == "controllerrevisions"
	for _, owner := range v.owners {
		of := p.future(owner)
		if of == nil || !slices.Contains(creators(v.key.Resource), of.key.Resource) {
			continue
		}
		if together := p.wanted[owner] != nil && len(of.owners) == 0; !isRevision || !together {
			return "the controller of " + owner + " creates such objects itself"
		}
	}
	return ""
}
