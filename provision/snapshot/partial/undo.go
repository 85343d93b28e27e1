package partial

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/provision/hint"
	"muster/provision/snapshot/kubeobject"
)

// Source returns the source whose plan undoes the restore. file is the unencrypted Snapshot, if the
// journal has one. unverified is as in Selection.
func (j *Journal) Source(ctx context.Context, file, unverified string) (s *Source, err error) {
	s = &Source{Selection: Selection{Overwrite: true, EtcdPrefix: j.EtcdPrefix, Unverified: unverified}, layout: j.Layout}
	for _, e := range j.entries {
		if e.Action != Create {
			s.Keys = append(s.Keys, string(e.Key))
		}
	}
	if len(s.Keys) > 0 {
		if s, err = ReadSource(ctx, file, s.Selection); err != nil {
			return nil, err
		}
	}
	s.undone, s.written = j, map[string]entry{}
	for _, e := range j.entries {
		s.written[string(e.Key)] = e
	}
	return s, nil
}

// removal decides which of the keys that a restore has created can be deleted.
type removal struct {
	*Plan
	// live has these keys, and the metadata of all objects of their Kubernetes clusters.
	live    versions
	deleted versions
	// since is the revision of the first write of the restore.
	since int64
}

func (p *Plan) addDeletions(ctx context.Context, store *Store) error {
	r := &removal{Plan: p, deleted: versions{}}
	if err := r.read(ctx, store); err != nil {
		return err
	}
	linkOwners(r.live, r.live)
	r.spareLaterWrites()
	r.spareVolumes()
	r.addCollected()
	r.spareContainers()
	r.explainLaterWrites()
	for _, key := range r.deleted.keys() {
		v := r.deleted[key]
		// Without the namespace and the owners, no controller creates an object again.
		at := place{wave: deletionWave + 1 + len(r.ancestors(v, nil)), family: key}
		switch v.key.Resource {
		case kubeobject.Namespaces:
			at.wave = deletionWave
		case kubeobject.Definitions:
			at.wave = 2 * deletionWave
		case kubeobject.Services:
			p.note("the addresses of a deleted Service stay reserved for some minutes")
		}
		if v.isObject() {
			p.note("finalizers do not run: what a controller has created outside of Kubernetes, such as a load balancer, stays")
		}
		p.present[key], p.Writes = v, append(p.Writes, Write{Key: key, Action: Delete, place: at})
	}
	p.sortWrites()
	return nil
}

func (r *removal) read(ctx context.Context, store *Store) error {
	j := r.source.undone
	var keys []string
	for _, e := range j.entries {
		keys, r.since = append(keys, string(e.Key)), j.entries[0].Revision
	}
	found, err := store.get(ctx, keys)
	if err != nil {
		return err
	}
	if r.clusterID = store.clusterID(); len(keys) > 0 && r.clusterID != j.ClusterID {
		return hint.Add(fmt.Errorf("%s is of the cluster ID %s, but this cluster has %s", j.Path, j.ClusterID, r.clusterID),
			"pass the inventory of that cluster; after a restore of the whole cluster there is no undo")
	}
	r.live = newVersions(j.Layout, found)
	roots := map[string]bool{}
	for _, e := range j.entries {
		if key, now := string(e.Key), r.live[string(e.Key)]; e.Action == Create && now != nil {
			if r.deleted[key] = now; now.key.Root != "" {
				roots[now.key.Root] = true
			}
		}
	}
	for root := range roots {
		err := store.each(ctx, root, func(kv *mvccpb.KeyValue) bool {
			if v := newVersion(j.Layout, kv); r.live[string(kv.Key)] == nil && !v.leased {
				r.live[string(kv.Key)], v.value = v, nil
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// ancestors appends the keys of the owners of an object, and of their owners.
func (r *removal) ancestors(v *version, keys []string) []string {
	for _, owner := range v.owners {
		if owner != "" && !slices.Contains(keys, owner) {
			keys = r.ancestors(r.live[owner], append(keys, owner))
		}
	}
	return keys
}

// spare keeps an object, and the owners without which the garbage collector would delete it.
func (r *removal) spare(key, reason string) {
	for _, spared := range r.ancestors(r.live[key], []string{key}) {
		if r.deleted[spared] != nil {
			delete(r.deleted, spared)
			r.leaveOut(spared, reason)
		}
		reason = "it owns " + key + ", which stays"
	}
}

// spareVolumes also spares the owners that have adopted an object from before the restore.
func (r *removal) spareVolumes() {
	for _, key := range r.live.keys() {
		v := r.live[key]
		lost := v.Volume != "" && r.live[v.volumeKey()] == nil
		if v.key.Resource == kubeobject.Volumes || v.key.Resource == kubeobject.Claims && !lost || v.created < r.since {
			r.spare(key, "muster never deletes or releases a volume; kubectl delete does")
		}
		if v.key.Resource != kubeobject.Claims || !v.encrypted() {
			continue
		}
		for other, o := range r.live {
			if o.created >= r.since && mayOwnClaim(o.key, v.key) {
				r.spare(other, "it may own the encrypted claim "+key)
			}
		}
	}
}

func mayOwnClaim(owner, claim kubeobject.Key) bool {
	if owner.Root != claim.Root || owner.Namespace != claim.Namespace && owner.Namespace != "" {
		return false
	}
	return owner.IsCustom() || (owner.Resource == "statefulsets" || owner.Resource == "pods") && strings.Contains(claim.Name, owner.Name)
}

// addCollected adds the objects that the garbage collector would delete with their owners.
func (r *removal) addCollected() {
	stays := func(owner string) bool { return r.deleted[owner] == nil }
	for before := -1; before != len(r.deleted); {
		before = len(r.deleted)
		for key, v := range r.live {
			if len(v.owners) > 0 && !slices.ContainsFunc(v.owners, stays) {
				r.deleted[key] = v
			}
		}
	}
}

// spareContainers keeps the namespaces and definitions in which an object stays. It also keeps the
// objects that their controllers would create again at once.
func (r *removal) spareContainers() {
	for before := -1; before != len(r.deleted); {
		before = len(r.deleted)
		for _, key := range r.live.keys() {
			v := r.live[key]
			if r.deleted[key] != nil {
				if r.isManaged(key) {
					r.spare(key, "its controller would create it again")
				}
				continue
			}
			for _, container := range v.key.Containers() {
				if r.deleted[container] != nil {
					r.spare(container, "it contains "+key+", which stays")
				}
			}
		}
	}
}

func (r *removal) isManaged(key string) bool {
	v := r.live[key]
	stays := func(key string) bool { return r.live[key] != nil && r.deleted[key] == nil }
	if key == v.defaultAccountKey() || key == v.key.Sibling("configmaps", "kube-root-ca.crt") {
		return stays(v.key.NamespaceKey())
	}
	if service := r.selectingService(v); service != "" {
		return stays(service)
	}
	return slices.ContainsFunc(v.owners, func(owner string) bool {
		return stays(owner) && slices.Contains(creators(v.key.Resource), r.live[owner].key.Resource)
	})
}
