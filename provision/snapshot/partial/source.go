package partial

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/provision/base/keyname"
	"muster/provision/hint"
	"muster/provision/snapshot"
	"muster/provision/snapshot/kubeobject"
	"muster/templates/shellword"
)

// Source is the part of a snapshot that a selection needs.
type Source struct {
	Selection
	// ClusterID is that of the cluster which has written the snapshot; empty if it is unknown.
	ClusterID string

	layout keyname.Layout
	// root is that of the selected namespaces.
	root     string
	selected versions
	// consulted are the keys that the rules read. related has those of them that the snapshot has,
	// and all namespaces, Services and tables of addresses.
	consulted map[string]bool
	related   versions
	notes     []string
	// maybeOwned are the encrypted objects beside the selected ones, for Dependents.
	maybeOwned []string
	// undone is nil unless an earlier restore is undone.
	undone *Journal
	// written has its entries by key.
	written map[string]entry
}

// ReadSource reads the selected keys of a snapshot. It is an error if a namespace or a key is
// missing, or a prefix has no key.
func ReadSource(ctx context.Context, file string, selection Selection) (s *Source, err error) {
	s = &Source{Selection: selection, consulted: map[string]bool{}}
	if summed, err := snapshot.CheckReadable(ctx, file); err != nil {
		return nil, err
	} else if !summed {
		s.notes = append(s.notes, "the file has no checksum, so damage can go unnoticed")
	}
	for _, step := range []func(context.Context, string) error{s.findRoot, s.readSelected, s.readRelated} {
		if err := step(ctx, file); err != nil {
			return nil, err
		}
	}
	return s, s.check()
}

func (s *Source) findRoot(ctx context.Context, file string) (err error) {
	s.layout, err = snapshot.Layout(ctx, s.EtcdPrefix, file)
	switch s.root = keyname.Registry; {
	case s.EtcdPrefix != "":
		s.root = keyname.RootOf(s.EtcdPrefix)
	case len(s.layout) == 1:
		s.root = s.layout[0]
	case len(s.layout) > 1 && len(s.Namespaces) > 0 && !slices.Contains(s.layout, keyname.Registry):
		return hint.Add(fmt.Errorf("the backup has %d Kubernetes clusters", len(s.layout)), "pass --etcd-prefix with one of "+some(s.layout))
	}
	return err
}

func (s *Source) readSelected(ctx context.Context, file string) (err error) {
	keys := map[string]bool{}
	for _, key := range s.Keys {
		keys[key] = true
	}
	for _, namespace := range s.Namespaces {
		keys[s.namespaceKey(namespace)] = true
	}
	selected := func(key string, k kubeobject.Key) bool {
		return keys[key] || k.Root == s.root && slices.Contains(s.Namespaces, k.Namespace) ||
			slices.ContainsFunc(s.Prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	}
	if s.Dependents {
		if err := s.addDependents(ctx, file, selected, keys); err != nil {
			return err
		}
	}
	s.selected, err = s.read(ctx, file, true, selected)
	return err
}

// addDependents adds to the keys, which selected consults.
func (s *Source) addDependents(ctx context.Context, file string, selected func(string, kubeobject.Key) bool, keys map[string]bool) error {
	all, err := s.read(ctx, file, false, func(_ string, k kubeobject.Key) bool { return k.Root != "" })
	if err != nil {
		return err
	}
	linkOwners(all, all)
	namespaces := map[string]bool{}
	for before := -1; before != len(keys); {
		before = len(keys)
		for key, v := range all {
			if selected(key, v.key) || slices.ContainsFunc(v.owners, func(owner string) bool { return keys[owner] }) {
				keys[key], namespaces[v.key.NamespaceKey()] = true, v.key.Namespace != ""
			}
		}
	}
	for key, v := range all {
		if v.encrypted() && !v.leased && !keys[key] && namespaces[v.key.NamespaceKey()] {
			s.maybeOwned, s.consulted[key] = append(s.maybeOwned, key), true
		}
	}
	return nil
}

func (s *Source) readRelated(ctx context.Context, file string) (err error) {
	owners := map[string]bool{}
	for _, v := range s.selected {
		for _, owner := range v.Owners {
			owners[owner.Name] = true
		}
		for _, key := range v.consulted() {
			s.consulted[key] = true
		}
	}
	s.related, err = s.read(ctx, file, true, func(key string, k kubeobject.Key) bool {
		if owners[k.Name] {
			s.consulted[key] = true
		}
		return s.consulted[key] || k.Resource == kubeobject.Namespaces || k.Resource == kubeobject.Services || k.Resource == allocations
	})
	linkOwners(s.selected, s.related)
	return err
}

func (s *Source) read(ctx context.Context, file string, withValues bool, wanted func(string, kubeobject.Key) bool) (versions, error) {
	found := versions{}
	err := snapshot.Records(ctx, file, func(r snapshot.Record) error {
		switch key := string(r.Key); {
		case r.Deleted:
			delete(found, key)
		case wanted(key, kubeobject.ParseKey(s.layout, key)):
			v := newVersion(s.layout, &mvccpb.KeyValue{Key: r.Key, Value: r.Value, CreateRevision: r.CreateRevision, Lease: r.Lease})
			if found[key], v.value = v, nil; withValues {
				v.value = bytes.Clone(r.Value)
			}
		}
		return nil
	})
	return found, err
}

func (s *Source) namespaceKey(namespace string) string {
	return kubeobject.Key{Root: s.root, Namespace: namespace}.NamespaceKey()
}

func (s *Source) check() error {
	for _, namespace := range s.Namespaces {
		if s.selected[s.namespaceKey(namespace)] == nil {
			return s.unknownNamespace(namespace)
		}
	}
	keys := s.selected.keys()
	for _, prefix := range s.Prefixes {
		if !slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, prefix) || s.defines(key, prefix) }) {
			return hint.Add(fmt.Errorf("the backup has no key that begins with %s", keyname.Printable(prefix)),
				"check the prefix, or use an earlier backup; muster backup diff --keys FROM TO lists the keys that were deleted")
		}
	}
	for _, key := range s.Keys {
		if s.selected[key] == nil {
			return hint.Add(fmt.Errorf("the backup has no key %s", keyname.Printable(key)), "check the key, or "+earlierHint(key))
		}
	}
	for _, key := range keys {
		if v := s.selected[key]; v.key.Resource == kubeobject.Namespaces && v.Deleting {
			return hint.Add(fmt.Errorf("namespace %s is already Terminating in the backup, so objects are missing", keyname.Printable(v.key.Name)), earlierHint(key))
		}
	}
	return nil
}

// defines reports whether a selected key is the definition of the resource with a prefix. The
// prefix is then no typing error, even without objects.
func (s *Source) defines(key, prefix string) bool {
	k := s.selected[key].key
	return k.Resource == kubeobject.Definitions && k.Prefix(k.Name) == prefix
}

func (s *Source) unknownNamespace(namespace string) error {
	err := fmt.Errorf("the backup has no namespace %s", keyname.Printable(namespace))
	var known []string
	var otherRoot string
	for _, key := range s.related.keys() {
		switch k := s.related[key].key; {
		case k.Resource != kubeobject.Namespaces:
		case k.Root == s.root:
			known = append(known, k.Name)
		case k.Name == namespace:
			otherRoot = cmp.Or(otherRoot, k.Root)
		}
	}
	switch root := keyname.Printable(s.root); {
	case otherRoot != "":
		return hint.Add(fmt.Errorf("%w below %s", err, root), "pass "+shellword.Join("--etcd-prefix", otherRoot))
	case len(known) > 0:
		return hint.Add(fmt.Errorf("%w; it has %s", err, some(known)), "check the name, or "+earlierHint(s.namespaceKey(namespace)))
	default:
		return hint.Add(fmt.Errorf("%w, and no other one below %s", err, root), "select other keys than those of Kubernetes with --prefix, or "+earlierHint(s.namespaceKey(namespace)))
	}
}

func earlierHint(key string) string {
	return "use a backup from before the deletion; " + shellword.Join("muster", "backup", "history", key) + " shows the time"
}

// some joins the first names of a list, as safe text.
func some(names []string) string {
	const shown = 10
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", some(names[:shown]), len(names)-shown)
	}
	return keyname.Printable(strings.Join(names, ", "))
}
