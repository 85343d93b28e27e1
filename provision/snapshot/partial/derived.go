package partial

import (
	"bytes"
	"cmp"
	"context"
	"regexp"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/provision/snapshot/kubeobject"
)

// IsRecord reports whether the objects of a resource record what runs or has run, so that a restore never resets one.
func IsRecord(resource string) bool {
	switch resource {
	case "pods", "jobs", "leases", "leasecandidates", "ipaddresses", "csinodes", "csistoragecapacities", "resourceclaims", "resourceslices",
		"certificatesigningrequests", "podcertificaterequests", "storageversions", "storageversionmigrations":
		return true
	}
	return false
}

// derivedFrom returns the object from which a controller computes this one; empty if a person declares it.
func (p *Plan) derivedFrom(v *version) string {
	switch v.key.Resource {
	case "endpointslices", "replicasets", "controllerrevisions":
		if len(v.owners) > 0 {
			return cmp.Or(v.owners[0], "its owner")
		}
	case "services/endpoints":
		key := v.key.Sibling(kubeobject.Services, v.key.Name)
		if service := p.source.related[key]; service != nil && (service.Selects || service.encrypted()) {
			return key
		}
	}
	return ""
}

// named reports whether the operator has asked for this very key.
func (p *Plan) named(key string) bool { return slices.Contains(p.source.Keys, key) }

// againstSecondRun is about work that was unfinished in the backup, and is gone from a namespace that
// exists. Usually it has finished, and was cleaned up.
func (p *Plan) againstSecondRun(key string) string {
	v := p.wanted[key]
	if !v.mayRunAgain() || p.present[v.key.NamespaceKey()] == nil || p.named(key) {
		return ""
	}
	return "it may have finished since the backup, and would run again; name it with --key to run it"
}

func (v *version) mayRunAgain() bool {
	return v.Unfinished || v.encrypted() && v.key.Resource == "jobs"
}

var helmRecord = regexp.MustCompile(`^(.*/(?:secrets|configmaps)/[^/]+/sh\.helm\.release\.v1\.(.+)\.v)\d+$`)

// checkHelm leaves the history of a release as it is, if it has gone on since the backup. Helm would
// otherwise have two revisions that are deployed.
func (p *Plan) checkHelm(ctx context.Context, store *Store) error {
	wentOn := map[string]bool{} // by the prefix of the keys of a release
	for _, key := range p.wanted.keys() {
		match := helmRecord.FindStringSubmatch(key)
		if match == nil || p.named(key) {
			continue
		}
		prefix, release := match[1], match[2]
		if _, known := wentOn[prefix]; !known {
			err := store.each(ctx, prefix, func(kv *mvccpb.KeyValue) bool {
				old, other := p.source.selected[string(kv.Key)], helmRecord.FindSubmatch(kv.Key)
				wentOn[prefix] = other != nil && string(other[1]) == prefix && (old == nil || !bytes.Equal(old.value, kv.Value))
				return !wentOn[prefix]
			})
			if err != nil {
				return err
			}
		}
		if wentOn[prefix] {
			p.note("Helm keeps its present history of " + release + "; helm rollback makes an earlier revision the deployed one")
			p.leaveOut(key, "Helm has changed this release since the backup")
		}
	}
	return nil
}

// redeclared returns what a reset writes.
func redeclared(old, now *version) *version {
	merged, kept := *old, true
	if old.isObject() {
		merged.value, kept = kubeobject.Redeclare(old.value, now.value)
	}
	merged.oldStatus = !kept
	return &merged
}
