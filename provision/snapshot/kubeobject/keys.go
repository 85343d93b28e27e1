package kubeobject

import (
	"strings"

	"muster/provision/base/keyname"
)

// Resources, as keyname names them.
const (
	Namespaces  = "namespaces"
	Definitions = "customresourcedefinitions.apiextensions.k8s.io"
	Claims      = "persistentvolumeclaims"
	Volumes     = "persistentvolumes"
	Services    = "services/specs"
)

// Key is the key of an object, in parts. All are empty for a key that is not of Kubernetes.
type Key struct{ Root, Resource, Namespace, Name string }

// ParseKey splits a key.
func ParseKey(layout keyname.Layout, key string) Key {
	name := layout.Parse(key)
	if name.Resource == "" {
		return Key{}
	}
	return Key{layout.Root(key), name.Resource, name.Namespace, key[strings.LastIndexByte(key, '/')+1:]}
}

// Prefix returns the beginning of the keys of a resource in the same Kubernetes cluster.
func (k Key) Prefix(resource string) string {
	if plural, group, ok := strings.Cut(resource, "."); ok {
		resource = group + "/" + plural
	}
	return k.Root + resource + "/"
}

// Sibling returns the key of another object in the same namespace.
func (k Key) Sibling(resource, name string) string {
	return k.Prefix(resource) + k.Namespace + "/" + name
}

// IsCustom reports whether the resource can have a CustomResourceDefinition.
func (k Key) IsCustom() bool { return strings.Contains(k.Resource, ".") && k.Resource != Definitions }

// IsContainer reports whether the object is a namespace or a CustomResourceDefinition. Kubernetes
// deletes the objects in a container before the container itself.
func (k Key) IsContainer() bool { return k.Resource == Namespaces || k.Resource == Definitions }

// NamespaceKey returns the key of the namespace that the object is in.
func (k Key) NamespaceKey() string { return k.Prefix(Namespaces) + k.Namespace }

// DefinitionKey returns the key of the CustomResourceDefinition of the object.
func (k Key) DefinitionKey() string { return k.Prefix(Definitions) + k.Resource }

// Containers returns the keys of the containers that the object is in.
func (k Key) Containers() (keys []string) {
	if k.Namespace != "" {
		keys = append(keys, k.NamespaceKey())
	}
	if k.IsCustom() {
		keys = append(keys, k.DefinitionKey())
	}
	return keys
}
