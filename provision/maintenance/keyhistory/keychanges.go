// Package keyhistory finds the changes of one key in a continuous backup, and the state before its last deletion or edit.
package keyhistory

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"muster/provision"
	"muster/provision/archive"
	"muster/provision/base/keyname"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/snapshot/kubeobject"
	"muster/provision/snapshot/partial"
)

// KeyChanges is what a continuous backup knows of a key. It has no values. Its JSON form is stable.
type KeyChanges struct {
	Key   string               `json:"key"`
	Spans []archive.KeyChanges `json:"spans"`
	// BeforeDeletion is the last state before the latest deletion of the key began; nil if the backup
	// has no such state.
	BeforeDeletion *Moment `json:"beforeDeletion,omitempty"`
	// DeletedWith is the key of the namespace or CustomResourceDefinition whose deletion has deleted
	// the key. BeforeDeletion is then the state before that deletion.
	DeletedWith string `json:"deletedWith,omitempty"`
	// Inferred reports that values are encrypted, so that BeforeDeletion follows from the order of the changes.
	Inferred bool `json:"inferred,omitempty"`
	// BeforeEdit is the state before the last change of what was declared; nil if the key is gone, or has none.
	BeforeEdit *Moment `json:"beforeEdit,omitempty"`
	// Earlier reports that the backup goes further back than the spans.
	Earlier bool `json:"earlier,omitempty"`
	// Restore selects what the deletion has deleted.
	Restore partial.Selection `json:"-"`
}

// Moment names a state of a continuous backup.
type Moment struct {
	Time    time.Time `json:"time"`
	History string    `json:"history"`
}

// zonedFormat shows a time that may be used on another machine.
const zonedFormat = time.DateTime + "Z07:00"

// Read reads the changes of a key from a continuous backup: from the time of the request on,
// or else back to its last deletion or edit.
func Read(
	ctx context.Context, cluster *inventory.Cluster, o provision.Options, want provision.ArchiveRequest, key, etcdPrefix string,
) (*KeyChanges, error) {
	found, err := provision.SearchArchive(ctx, cluster, o, want.Place, archive.Search{
		Keys: followed(key), Names: keyname.Markers, History: want.History, Since: want.At,
		Enough: func(found *archive.Found) bool { return readerOf(found).isEnough(layoutOf(found, etcdPrefix), key) },
	})
	if err != nil {
		return nil, err
	}
	h, err := readerOf(found).withDeletion(layoutOf(found, etcdPrefix), key, etcdPrefix)
	if err != nil {
		return nil, err
	}
	h.Earlier = found.Earlier
	return h, nil
}

// changeReader returns the changes of a key that a search has followed.
type changeReader func(key string, withRelated bool) []archive.KeyChanges

func (read changeReader) withDeletion(layout keyname.Layout, key, etcdPrefix string) (*KeyChanges, error) {
	h := read.changes(key, false)
	if !slices.ContainsFunc(h.Spans, func(span archive.KeyChanges) bool { return len(span.Changes) > 0 }) {
		if last := h.Spans[len(h.Spans)-1]; last.Stopped != "" {
			return nil, hint.Add(fmt.Errorf("the backup has no key %s until %s, where it stops because %s", keyname.Printable(key),
				last.To.Local().Format(zonedFormat), last.Stopped),
				"muster status shows whether the leader repairs the backup")
		}
		return nil, hint.Add(fmt.Errorf("the backup has no key %s since %s", keyname.Printable(key), h.Spans[0].From.Local().Format(zonedFormat)),
			"pass a whole key, such as /registry/namespaces/NAME or /registry/secrets/NAMESPACE/NAME, not a prefix; "+
				"muster backup diff --keys FROM TO lists keys; the backup gets a new write only after backup.every")
	}
	k, all := kubeobject.ParseKey(layout, key), deletions(h.Spans)
	if partial.IsRecord(k.Resource) {
		h.BeforeEdit = nil
	}
	if len(all) == 0 {
		return h, nil
	}
	observed := all[len(all)-1]
	h = read.infer(h, k)
	all = append(all, deletions(h.Spans)...)
	h.BeforeDeletion = &all[len(all)-1].before
	read.findContainer(h, layout, observed)
	h.Restore = selectionOf(layout, cmp.Or(h.DeletedWith, key), etcdPrefix)
	return h, nil
}

// changes marks the changes with a deletionTimestamp, and drops the values.
func (read changeReader) changes(key string, withRelated bool) *KeyChanges {
	spans := read(key, withRelated)
	h := &KeyChanges{Key: key, Spans: spans, BeforeEdit: beforeEdit(spans)}
	for s, span := range spans {
		if span.Changes == nil {
			spans[s].Changes = []archive.Change{}
		}
		for i := range span.Changes {
			c := &span.Changes[i]
			object := kubeobject.Parse(c.Value)
			if object.Deleting {
				c.Kind = deleting
			}
			c.Value, h.Inferred = nil, h.Inferred || object.EncryptedWith != ""
		}
	}
	return h
}

// infer marks the steps of the deletions of an encrypted object.
func (read changeReader) infer(h *KeyChanges, k kubeobject.Key) *KeyChanges {
	if !h.Inferred || len(deletions(h.Spans)) == 0 {
		return h
	}
	if k.IsContainer() {
		h = read.changes(h.Key, true)
	}
	for _, span := range h.Spans {
		inferDeleting(k, span.Changes)
	}
	return h
}

// findContainer sets DeletedWith if a deletion of the key was a part of that of a container.
func (read changeReader) findContainer(h *KeyChanges, layout keyname.Layout, own deletion) {
	for _, key := range kubeobject.ParseKey(layout, h.Key).Containers() {
		container := read.infer(read.changes(key, false), kubeobject.ParseKey(layout, key))
		for _, d := range deletions(container.Spans) {
			if d.includes(own) {
				h.DeletedWith, h.BeforeDeletion, h.Inferred = key, &d.before, container.Inferred
				return
			}
		}
	}
}

// selectionOf selects a key, and the objects that Kubernetes deletes with it.
func selectionOf(layout keyname.Layout, key, etcdPrefix string) partial.Selection {
	k := kubeobject.ParseKey(layout, key)
	s := partial.Selection{Keys: []string{key}, Dependents: k.Root != "", EtcdPrefix: etcdPrefix}
	switch k.Resource {
	case kubeobject.Namespaces:
		if s.Namespaces, s.Keys = []string{k.Name}, nil; !layout.Equal(nil) {
			s.EtcdPrefix = k.Root
		}
	case kubeobject.Definitions:
		s.Prefixes = []string{k.Prefix(k.Name)}
	}
	return s
}
