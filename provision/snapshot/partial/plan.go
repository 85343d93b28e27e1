package partial

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"muster/provision/base/keyname"
	"muster/provision/hint"
	"muster/provision/snapshot/kubeobject"
)

// Plan is what a restore will write. Its JSON form is stable, and has no values.
type Plan struct {
	// Writes are in the order in which they are sent. Those of a batch can be committed in another one.
	Writes []Write `json:"writes"`
	// Changed are the keys that keep another value, because Overwrite is off.
	Changed []string  `json:"changed"`
	LeftOut []LeftOut `json:"leftOut"`
	// Unverified are the writes that may harm the cluster.
	Unverified []LeftOut `json:"unverified,omitempty"`
	// Equal keys have the value of the backup already, except for a status. Leased keys are not restored.
	Equal  int `json:"equal"`
	Leased int `json:"leased"`
	// Notes say what the restore cannot bring back.
	Notes []string `json:"notes"`

	source *Source
	// present has the selected and the consulted keys of the cluster, as the plan has seen them.
	present versions
	// wanted are the keys to create or reset.
	wanted versions
	// current has the wanted ReplicaSet or ControllerRevision of the latest rollout, by the key of its owner.
	current   map[string]string
	clusterID string
}

// The actions of a Write. Only an undo deletes.
const (
	Create = "create"
	Reset  = "reset"
	Delete = "delete"
)

// Write is a key that gets the value of the backup, or is deleted.
type Write struct {
	Key    string `json:"key"`
	Action string `json:"action"`

	place
}

// LeftOut is a key with the reason not to write it.
type LeftOut struct {
	Key    string `json:"key"`
	Reason string `json:"reason"`
}

// NewPlan compares the source with the cluster. It changes nothing.
func NewPlan(ctx context.Context, source *Source, store *Store) (p *Plan, err error) {
	p = &Plan{Writes: []Write{}, Changed: []string{}, LeftOut: []LeftOut{}, Notes: []string{}, source: source, wanted: versions{}}
	found, err := store.get(ctx, slices.AppendSeq(source.selected.keys(), maps.Keys(source.consulted)))
	if err != nil {
		return nil, err
	}
	p.present, p.clusterID = newVersions(source.layout, found), store.clusterID()
	for _, key := range source.selected.keys() {
		if err := p.checkTerminating(key); err != nil {
			return nil, err
		}
		p.compare(key)
		p.spareLaterWrite(key)
	}
	for _, check := range []func(context.Context, *Store) error{p.checkHelm, p.checkObjects, p.checkEncryption, p.checkAddresses} {
		if err := check(ctx, store); err != nil {
			return nil, err
		}
		p.leaveOutDependents()
	}
	for _, left := range p.LeftOut {
		k := source.selected[left.Key].key
		if k.Resource == kubeobject.Namespaces && p.present[left.Key] == nil && left.Reason != deletedSince {
			return nil, hint.Add(fmt.Errorf("namespace %s cannot be restored: %s", keyname.Printable(k.Name), left.Reason), "add a missing owner with --key, or create the namespace with kubectl")
		}
	}
	p.Unverified = slices.DeleteFunc(p.Unverified, func(u LeftOut) bool { return p.wanted[u.Key] == nil })
	p.order()
	if source.undone != nil {
		if err := p.addDeletions(ctx, store); err != nil {
			return nil, err
		}
	}
	p.addNotes()
	return p, nil
}

func (p *Plan) compare(key string) {
	switch old, now := p.source.selected[key], p.present[key]; {
	case old.leased, now != nil && now.leased:
		p.Leased++
	case now != nil && (bytes.Equal(old.value, now.value) || old.isObject() && kubeobject.SameDeclaration(old.value, now.value)):
		p.Equal++
	case old.Deleting:
		p.leaveOut(key, "its deletion had begun before the backup")
	case now == nil:
		p.wanted[key] = old
	default:
		if reason := p.againstReset(old, now); reason != "" {
			p.leaveOut(key, reason)
		} else if p.source.Overwrite {
			p.wanted[key] = redeclared(old, now)
		} else {
			p.Changed = append(p.Changed, key)
		}
	}
}

func (p *Plan) leaveOut(key, reason string) {
	delete(p.wanted, key)
	p.LeftOut = append(p.LeftOut, LeftOut{Key: key, Reason: keyname.Printable(reason)})
}

// doubt records that a write cannot be verified to be harmless.
func (p *Plan) doubt(key, reason string) {
	if p.source.Unverified == Skip {
		p.leaveOut(key, reason)
	} else {
		p.Unverified = append(p.Unverified, LeftOut{Key: key, Reason: keyname.Printable(reason)})
	}
}

// Refusal returns an error if the plan must not be applied.
func (p *Plan) Refusal() error {
	if len(p.Unverified) == 0 || p.source.Unverified == WriteAnyway {
		return nil
	}
	return hint.Add(fmt.Errorf("nothing was changed, because %s may damage the cluster: %s",
		keyname.Printable(p.Unverified[0].Key), p.Unverified[0].Reason),
		"pass --unverified skip to restore the other keys, or --unverified write after you have checked each unverified key")
}

// Count returns the number of writes with an action.
func (p *Plan) Count(action string) (n int) {
	for _, w := range p.Writes {
		if w.Action == action {
			n++
		}
	}
	return n
}

// checkTerminating refuses a key in a namespace that is Terminating. To reset the namespace would
// not help: its controller may be in the middle of its work.
func (p *Plan) checkTerminating(key string) error {
	for _, key := range append(p.source.selected[key].key.Containers(), key) {
		if now := p.present[key]; now != nil && now.Deleting && now.key.Resource == kubeobject.Namespaces {
			namespace := keyname.Printable(now.key.Name)
			return hint.Add(fmt.Errorf("namespace %s is Terminating, so Kubernetes would delete the restored objects again", namespace),
				fmt.Sprintf("run the same command when the namespace is gone; kubectl describe namespace %s shows what its deletion waits for", namespace))
		}
	}
	return nil
}
