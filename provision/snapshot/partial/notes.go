package partial

import (
	"path/filepath"
	"slices"
	"strings"

	"muster/provision/base/keyname"
	"muster/provision/snapshot/kubeobject"
	"muster/templates/shellword"
)

func (p *Plan) note(text string) {
	if text = keyname.Printable(text); !slices.Contains(p.Notes, text) {
		p.Notes = append(p.Notes, text)
	}
}

// addNotes says what the writes do not bring back.
func (p *Plan) addNotes() {
	for _, key := range p.wanted.keys() {
		p.noteOn(p.wanted[key])
	}
	p.Notes = append(p.Notes, p.source.notes...)
	for _, key := range slices.Sorted(slices.Values(p.source.maybeOwned)) {
		if p.present[key] == nil {
			p.Notes = append(p.Notes, keyname.Printable(key)+" is missing too, but its owners are encrypted; add it with --key if it is a dependent")
		}
	}
	if slices.ContainsFunc(p.LeftOut, func(left LeftOut) bool { return strings.HasPrefix(left.Reason, createdAgain) }) {
		p.note("to replace an object that was created again, delete it with kubectl and restore again; the deletion of a claim or a namespace can delete volumes")
	}
	if slices.ContainsFunc(p.LeftOut, func(left LeftOut) bool { return left.Reason == writtenSince || left.Reason == deletedSince }) {
		p.note("the undo keeps what other clients have written since the restore; delete such a key yourself if the restore has created it")
		if j := p.source.undone; j.Snapshot != "" {
			before := shellword.Join(filepath.Join(filepath.Dir(j.Path), j.Snapshot))
			p.note("to give such a key its value from before the restore: muster restore " + before + " --overwrite --key KEY")
		}
	}
	switch {
	case len(p.Writes) > 0 && len(p.source.Namespaces) > 0:
		p.note("a namespace does not include cluster-wide objects, such as PersistentVolumes, CustomResourceDefinitions and ClusterRoleBindings")
	case len(p.Writes) > 0:
	case len(p.LeftOut) > 0:
		p.note("nothing is written, for the reasons in the list")
	case p.source.undone != nil:
		p.note("nothing is written: no change of that restore is left")
	case p.Equal+len(p.Changed) == 0:
		p.note("nothing is written: the selected keys have a lease, and expire")
	default:
		p.note("nothing is written: the cluster has every selected key; a key that was deleted before this backup needs an earlier one")
	}
}

func (p *Plan) noteOn(v *version) {
	if p.foreign(v) {
		p.note("THE BACKUP IS FROM ANOTHER KUBERNETES CLUSTER: its tokens, node names and addresses may be invalid here")
	} else if p.otherStore() && (p.source.related[v.systemKey()] == nil || p.present[v.systemKey()] == nil) {
		p.note("THE BACKUP IS FROM ANOTHER CLUSTER, or from before a restore: it has the cluster ID " + p.source.ClusterID + ", this cluster has " + p.clusterID)
	}
	for _, needed := range append(v.key.Containers(), v.volumeKey()) {
		if p.source.related[needed] != nil && p.future(needed) == nil {
			p.note("the cluster lacks " + needed + ", which restored objects need; it is in the backup: add it with --key")
		}
	}
	if v.mayRunAgain() {
		p.note("Jobs and Pods that were unfinished in the backup run again, also if they have finished since")
	}
	if v.oldStatus && (v.key.Resource == "cronjobs" || v.key.IsCustom()) {
		p.note("an encrypted or converted object gets its old status too, so its controller may repeat finished work")
	}
	switch v.key.Resource {
	case "cronjobs":
		if p.present[v.key.Sibling(v.key.Resource, v.key.Name)] == nil {
			p.note("a CronJob that is created again makes up for its last schedule since the backup")
		}
	case kubeobject.Claims, kubeobject.Volumes:
		p.note("the data of volumes is not restored; a volume with the reclaim policy Delete was deleted with its claim")
	case kubeobject.Services:
		p.note("the address of a load balancer may have been assigned to another Service; the Service then gets another one")
	}
}
