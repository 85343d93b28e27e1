package partial

import (
	"slices"

	"muster/provision/snapshot/kubeobject"
)

// The reasons why a key is no longer that of the restore which is undone.
const (
	writtenSince = "another client has written it since the restore"
	deletedSince = "another client has deleted it since the restore"
	maybeEdited  = "it was written since the restore, and muster cannot tell an edit from a new status"
)

// laterWrite returns one of these reasons, or nothing. now is nil for a missing key.
func (e entry) laterWrite(now *version) string {
	switch {
	case now == nil && e.Action == Reset:
		return deletedSince
	case now == nil, now.revision == e.Revision, e.Declared != "" && e.Declared == kubeobject.Digest(now.value):
		return ""
	case e.Action == Delete, now.created > e.Revision, !now.isObject(), now.lacksStatus():
		return writtenSince
	case now.encrypted(), e.Declared == "":
		return maybeEdited
	}
	return writtenSince
}

// lacksStatus reports a resource that no controller of Kubernetes updates as a matter of course.
func (v *version) lacksStatus() bool {
	return slices.Contains([]string{
		"configmaps", "secrets", "roles", "rolebindings", "clusterrolebindings", "networkpolicies", "limitranges", "podtemplates",
	}, v.key.Resource)
}

// spareLaterWrite keeps an undo from resetting a key, or from creating it again, over the write of another client.
func (p *Plan) spareLaterWrite(key string) {
	e, undoes := p.source.written[key]
	if !undoes || p.wanted[key] == nil {
		return
	}
	switch reason := e.laterWrite(p.present[key]); reason {
	case "":
	case maybeEdited:
		p.doubt(key, reason)
	default:
		p.leaveOut(key, reason)
	}
}

// spareLaterWrites keeps the created keys that another client has written, and their owners.
func (r *removal) spareLaterWrites() {
	for _, key := range r.deleted.keys() {
		switch v, reason := r.live[key], r.laterWrite(key); {
		case reason == "", reason == maybeEdited && r.source.Unverified != Skip:
		case r.isMaintained(v) && len(v.owners) > 0:
			delete(r.deleted, key) // addCollected decides
		default:
			r.spare(key, reason)
		}
	}
}

// explainLaterWrites lists what spareLaterWrites could not decide.
func (r *removal) explainLaterWrites() {
	for _, e := range r.source.undone.entries {
		key := string(e.Key)
		if e.Action != Create || r.live[key] == nil {
			continue
		}
		switch reason := r.laterWrite(key); {
		case reason == maybeEdited && r.deleted[key] != nil:
			r.doubt(key, reason)
		case reason != "" && r.deleted[key] == nil && !slices.ContainsFunc(r.LeftOut, func(left LeftOut) bool { return left.Key == key }):
			r.leaveOut(key, reason)
		}
	}
}

// laterWrite is that of a created key. The work of controllers does not count, or no workload could be undone.
func (r *removal) laterWrite(key string) string {
	e, now := r.source.written[key], r.live[key]
	if now.created == e.Revision && r.isMaintained(now) {
		return ""
	}
	return e.laterWrite(now)
}

// isMaintained reports an object of which controllers change more than the status.
func (r *removal) isMaintained(v *version) bool {
	if !v.isObject() {
		return false
	}
	switch v.key.Resource {
	case "pods", "jobs", "replicasets", "controllerrevisions", "endpointslices":
		return len(v.owners) > 0
	}
	return IsRecord(v.key.Resource) || r.selectingService(v) != ""
}

// selectingService returns the key of the Service from which a controller derives an Endpoints object, or nothing.
func (r *removal) selectingService(v *version) string {
	key := v.key.Sibling(kubeobject.Services, v.key.Name)
	if service := r.live[key]; v.key.Resource == "services/endpoints" && service != nil && (service.Selects || service.encrypted()) {
		return key
	}
	return ""
}
