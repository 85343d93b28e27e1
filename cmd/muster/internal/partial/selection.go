// Package partial restores some keys of a snapshot into a cluster that runs. NewPlan compares the
// snapshot with the cluster, and Plan.Apply writes the keys that have not changed since then.
package partial

import (
	"slices"
	"strings"

	"muster/provision/keyname"
)

// Selection says which keys are restored: those of all its namespaces, prefixes and keys.
type Selection struct {
	Namespaces, Prefixes, Keys []string
	// EtcdPrefix is the flag --etcd-prefix of the kube-apiserver.
	EtcdPrefix string
	// Overwrite also resets the keys that the cluster has with another value.
	Overwrite bool
}

// root returns the common beginning of the keys of the kube-apiserver.
func (s Selection) root() string {
	return strings.TrimSuffix("/"+strings.Trim(s.EtcdPrefix, "/"), "/") + "/"
}

// name returns the resource and the namespace of a key. Both are empty for other keys than those
// of the kube-apiserver.
func (s Selection) name(key string) keyname.Name {
	rest, ok := strings.CutPrefix(key, s.root())
	if !ok {
		return keyname.Name{}
	}
	return keyname.Parse(keyname.Registry + rest)
}

const namespaces = "namespaces"

func (s Selection) namespaceKey(namespace string) string {
	return s.root() + namespaces + "/" + namespace
}

// namespaceOf returns the namespace that a key is in, or is the object of.
func (s Selection) namespaceOf(key string) string {
	if namespace, ok := strings.CutPrefix(key, s.namespaceKey("")); ok {
		return namespace
	}
	return s.name(key).Namespace
}

func (s Selection) has(key string) bool {
	return slices.Contains(s.Keys, key) || slices.ContainsFunc(s.Prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) ||
		len(s.Namespaces) > 0 && slices.Contains(s.Namespaces, s.namespaceOf(key))
}

// Flags returns the flags of muster restore that select the same keys.
func (s Selection) Flags() (flags []string) {
	for _, namespace := range s.Namespaces {
		flags = append(flags, "--namespace", namespace)
	}
	for _, prefix := range s.Prefixes {
		flags = append(flags, "--prefix", prefix)
	}
	for _, key := range s.Keys {
		flags = append(flags, "--key", key)
	}
	if s.root() != keyname.Registry {
		flags = append(flags, "--etcd-prefix", s.EtcdPrefix)
	}
	return flags
}

// baseName returns the name of the object with a key.
func baseName(key string) string { return key[strings.LastIndexByte(key, '/')+1:] }
