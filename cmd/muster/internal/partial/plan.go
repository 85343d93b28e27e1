package partial

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/provision/hint"
	"muster/provision/keyname"
)

// Plan is what a restore will write. Its JSON form is stable, and has no values.
type Plan struct {
	// Writes are in the order in which they are made.
	Writes []Write `json:"writes"`
	// Changed are the keys that keep another value, because Overwrite is off.
	Changed []string  `json:"changed"`
	LeftOut []LeftOut `json:"leftOut"`
	// Equal keys have the value of the backup already. Leased keys are not restored.
	Equal  int `json:"equal"`
	Leased int `json:"leased"`
	// Notes say what the restore cannot bring back.
	Notes []string `json:"notes"`

	source *Source
	// present has the selected and the related keys of the cluster, as the plan has seen them.
	present map[string]*version
	// wanted are the keys to write.
	wanted map[string]*version
}

// The actions of a Write.
const (
	Create = "create"
	Reset  = "reset"
)

// Write is a key that gets the value of the backup.
type Write struct {
	Key    string `json:"key"`
	Action string `json:"action"`

	place
}

// LeftOut is a key that cannot be restored.
type LeftOut struct {
	Key    string `json:"key"`
	Reason string `json:"reason"`
}

// NewPlan compares the source with the cluster. It changes nothing.
func NewPlan(ctx context.Context, source *Source, store *Store) (p *Plan, err error) {
	p = &Plan{Writes: []Write{}, Changed: []string{}, LeftOut: []LeftOut{}, Notes: []string{}, source: source, wanted: map[string]*version{}}
	selected := slices.Sorted(maps.Keys(source.selected))
	found, err := store.get(ctx, slices.AppendSeq(slices.Clone(selected), maps.Keys(source.related)))
	if err != nil {
		return nil, err
	}
	p.present = source.versions(found)
	for _, key := range selected {
		p.compare(key)
	}
	if err := p.checkNamespaces(ctx, store, selected); err != nil {
		return nil, err
	}
	if err := p.leaveOutTakenAddresses(ctx, store); err != nil {
		return nil, err
	}
	owners := p.ownerKeys()
	p.leaveOutOrphans(owners)
	for _, left := range p.LeftOut {
		if source.name(left.Key).Resource == namespaces && p.present[left.Key] == nil {
			return nil, hint.Add(fmt.Errorf("namespace %s cannot be restored: %s", baseName(left.Key), left.Reason), "restore the owner too: add it with --key")
		}
	}
	p.order(owners)
	p.addNotes(store.clusterID)
	return p, nil
}

func (s Selection) versions(kvs []*mvccpb.KeyValue) map[string]*version {
	all := map[string]*version{}
	for _, kv := range kvs {
		v := &version{value: kv.Value, revision: kv.ModRevision, leased: kv.Lease != 0}
		s.parse(string(kv.Key), v)
		all[string(kv.Key)] = v
	}
	return all
}

func (p *Plan) compare(key string) {
	switch old, now := p.source.selected[key], p.present[key]; {
	case old.leased, now != nil && now.leased:
		p.Leased++
	case now != nil && bytes.Equal(old.value, now.value):
		p.Equal++
	case old.Deleting:
		p.leaveOut(key, "its deletion had begun before the backup")
	case now != nil && !p.source.Overwrite:
		p.Changed = append(p.Changed, key)
	default:
		p.wanted[key] = old
	}
}

func (p *Plan) leaveOut(key, reason string) {
	delete(p.wanted, key)
	p.LeftOut = append(p.LeftOut, LeftOut{Key: key, Reason: reason})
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

// checkNamespaces refuses keys in a namespace that is Terminating. To reset the namespace would
// not help: its controller may be in the middle of its work.
func (p *Plan) checkNamespaces(ctx context.Context, store *Store, keys []string) error {
	affected := map[string]bool{}
	for _, key := range keys {
		if namespace := p.source.namespaceOf(key); namespace != "" {
			affected[p.source.namespaceKey(namespace)] = true
		}
	}
	found, err := store.get(ctx, slices.Sorted(maps.Keys(affected)))
	for key, v := range p.source.versions(found) {
		if namespace := keyname.Printable(baseName(key)); v.Deleting {
			return hint.Add(fmt.Errorf("namespace %s is Terminating, so Kubernetes would delete the restored objects again", namespace),
				fmt.Sprintf("run the same command when the namespace is gone; kubectl describe namespace %s shows what its deletion waits for", namespace))
		}
	}
	return err
}

// leaveOutTakenAddresses keeps a restored Service from getting the traffic of another one.
func (p *Plan) leaveOutTakenAddresses(ctx context.Context, store *Store) error {
	services := slices.DeleteFunc(slices.Sorted(maps.Keys(p.wanted)), func(key string) bool { return len(p.wanted[key].Addresses) == 0 })
	if len(services) == 0 {
		return nil
	}
	found, err := store.list(ctx, p.source.root()+"services/specs/")
	if err != nil {
		return err
	}
	holders := map[string]string{}
	for key, v := range p.source.versions(found) {
		for _, address := range v.Addresses {
			holders[address] = key
		}
	}
	for _, key := range services {
		for _, address := range p.wanted[key].Addresses {
			if holder := holders[address]; holder != "" && holder != key {
				p.leaveOut(key, fmt.Sprintf("its %s now belongs to %s; create the Service again with kubectl", address, keyname.Printable(holder)))
				break
			}
		}
	}
	return nil
}
