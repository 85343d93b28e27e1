package partial

import (
	"fmt"
	"maps"
	"slices"

	"muster/provision/keyname"
)

// addNotes says what the writes do not bring back.
func (p *Plan) addNotes(clusterID string) {
	if len(p.Writes) == 0 {
		return
	}
	note := func(format string, args ...any) { p.Notes = append(p.Notes, fmt.Sprintf(format, args...)) }
	system := p.source.namespaceKey(systemNamespace)
	if old, now := p.source.related[system], p.present[system]; old != nil && now != nil && old.UID != "" && now.UID != "" {
		if old.UID != now.UID {
			note("THE BACKUP IS FROM ANOTHER KUBERNETES CLUSTER: its tokens, node names and addresses may be invalid here")
		}
	} else if id := p.source.ClusterID; id != "" && id != clusterID {
		note("THE BACKUP IS FROM ANOTHER CLUSTER, or from before a restore: it has the cluster ID %s, this cluster has %s", id, clusterID)
	}
	resources, missing, encryptions := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for key, v := range p.wanted {
		resources[p.source.name(key).Resource] = true
		for _, needed := range p.source.needs(key, v) {
			if p.source.related[needed] != nil && p.present[needed] == nil && p.wanted[needed] == nil {
				missing[needed] = true
			}
		}
		if v.EncryptedWith != "" {
			encryptions[v.EncryptedWith] = true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(missing)) {
		note("the cluster lacks %s, which restored objects need; it is in the backup: add it with --key", keyname.Printable(key))
	}
	for _, name := range slices.Sorted(maps.Keys(encryptions)) {
		note("some values are encrypted with %s; a kube-apiserver without this key cannot list their resource", keyname.Printable(name))
	}
	if resources["persistentvolumeclaims"] || resources["persistentvolumes"] {
		note("the data of volumes is not restored; a volume with the reclaim policy Delete was deleted with its claim")
	}
	if resources["services/specs"] {
		note("the address of a load balancer may have been given away; the Service then gets another one")
	}
	if len(p.source.Namespaces) > 0 {
		note("a namespace does not include cluster-wide objects, such as PersistentVolumes, CustomResourceDefinitions and ClusterRoleBindings")
	}
}
