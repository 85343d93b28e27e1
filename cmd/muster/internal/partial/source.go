package partial

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"muster/cmd/muster/internal/kubeobject"
	"muster/provision/hint"
	"muster/provision/keyname"
	"muster/provision/shellword"
	"muster/provision/snapshot"
)

// version is the state of a key in a snapshot or in the cluster.
type version struct {
	kubeobject.Object
	value    []byte
	revision int64
	leased   bool
}

// Source is the part of a snapshot that a selection needs.
type Source struct {
	Selection
	// ClusterID is that of the cluster which has written the snapshot; empty if it is unknown.
	ClusterID string

	selected map[string]*version
	// related are the keys that selected objects may depend on: namespaces, owners, volumes and
	// the definitions of custom resources.
	related map[string]*version
}

// ReadSource reads the selected keys of a snapshot. It is an error if a namespace or a prefix has
// none, or a key is missing.
func ReadSource(ctx context.Context, file string, selection Selection) (s *Source, err error) {
	if _, err := snapshot.Check(ctx, file); err != nil {
		return nil, err
	}
	s = &Source{Selection: selection}
	if s.selected, err = s.read(ctx, file, s.has); err != nil {
		return nil, err
	}
	names := map[string]bool{}
	for key, v := range s.selected {
		for _, owner := range v.Owners {
			names[owner.Name] = true
		}
		for _, needed := range s.needs(key, v) {
			names[baseName(needed)] = true
		}
	}
	s.related, err = s.read(ctx, file, func(key string) bool {
		return names[baseName(key)] || strings.HasSuffix(key, "/"+namespaces+"/"+baseName(key))
	})
	if err != nil {
		return nil, err
	}
	return s, s.check()
}

func (s Selection) read(ctx context.Context, file string, wanted func(key string) bool) (map[string]*version, error) {
	found := map[string]*version{}
	err := snapshot.Records(ctx, file, func(r snapshot.Record) error {
		switch key := string(r.Key); {
		case r.Deleted:
			delete(found, key)
		case wanted(key):
			found[key] = &version{value: bytes.Clone(r.Value), leased: r.Lease != 0}
		}
		return nil
	})
	for key, v := range found {
		s.parse(key, v)
	}
	return found, err
}

// parse reads the metadata, unless the value belongs to another application than Kubernetes.
func (s Selection) parse(key string, v *version) {
	if strings.HasPrefix(key, s.root()) {
		v.Object = kubeobject.Parse(v.value)
	}
}

// needs returns the cluster-wide objects, other than owners, without which an object has no effect.
func (s Selection) needs(key string, v *version) (keys []string) {
	name := s.name(key)
	if name.Namespace != "" {
		keys = append(keys, s.namespaceKey(name.Namespace))
	}
	if strings.Contains(name.Resource, ".") {
		keys = append(keys, s.root()+"apiextensions.k8s.io/customresourcedefinitions/"+name.Resource)
	}
	if v.Volume != "" {
		keys = append(keys, s.root()+"persistentvolumes/"+v.Volume)
	}
	return keys
}

func (s *Source) check() error {
	for _, namespace := range s.Namespaces {
		if s.selected[s.namespaceKey(namespace)] == nil {
			return s.unknownNamespace(namespace)
		}
	}
	keys := slices.Sorted(maps.Keys(s.selected))
	for _, prefix := range s.Prefixes {
		if !slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, prefix) }) {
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
		if s.name(key).Resource == namespaces && s.selected[key].Deleting {
			return hint.Add(fmt.Errorf("namespace %s is already Terminating in the backup, so objects are missing", baseName(key)), earlierHint(key))
		}
	}
	return nil
}

func (s *Source) unknownNamespace(namespace string) error {
	err := fmt.Errorf("the backup has no namespace %s", keyname.Printable(namespace))
	var known []string
	for _, key := range slices.Sorted(maps.Keys(s.related)) {
		if s.name(key).Resource == namespaces {
			known = append(known, keyname.Printable(baseName(key)))
		}
	}
	if len(known) > 0 {
		return hint.Add(fmt.Errorf("%w; it has %s", err, some(known)), "check the name, or "+earlierHint(s.namespaceKey(namespace)))
	}
	for _, key := range slices.Sorted(maps.Keys(s.related)) {
		if prefix, ok := strings.CutSuffix(key, "/"+namespaces+"/"+systemNamespace); ok {
			return hint.Add(fmt.Errorf("%w below %s", err, s.root()), "pass "+shellword.Join("--etcd-prefix", prefix+"/"))
		}
	}
	return hint.Add(fmt.Errorf("%w, and no other one below %s", err, s.root()), "select other keys than those of Kubernetes with --prefix, or "+earlierHint(s.namespaceKey(namespace)))
}

// systemNamespace is in every Kubernetes cluster, and cannot be deleted.
const systemNamespace = "kube-system"

func earlierHint(key string) string {
	return "use a backup from before the deletion; " + shellword.Join("muster", "backup", "history", key) + " shows the time"
}

// some joins the first names of a list.
func some(names []string) string {
	const shown = 10
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}
