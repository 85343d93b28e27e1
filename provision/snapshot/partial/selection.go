// Package partial restores some keys of a snapshot into a cluster that runs. NewPlan compares the
// snapshot with the cluster, and Plan.Apply writes the keys that have not changed since then.
// DESIGN.md has the behavior of Kubernetes from which the rules follow.
package partial

// Selection says which keys are restored: those of all its namespaces, prefixes and keys.
type Selection struct {
	Namespaces, Prefixes, Keys []string
	// Dependents adds the objects that selected ones own, directly or not.
	Dependents bool
	// EtcdPrefix is the flag --etcd-prefix of the kube-apiserver; empty to detect it.
	EtcdPrefix string
	// Overwrite also resets the keys that the cluster has with another value.
	Overwrite bool
	// Unverified is what happens if a key cannot be verified to be harmless. The default is Refuse.
	Unverified string
}

// The values of Selection.Unverified.
const (
	Refuse      = "refuse"
	Skip        = "skip"
	WriteAnyway = "write"
)

// Flags returns the flags of muster restore that select the same keys.
func (s Selection) Flags() (flags []string) {
	for _, namespace := range s.Namespaces {
		flags = append(flags, "--namespace", namespace)
	}
	for _, key := range s.Keys {
		flags = append(flags, "--key", key)
	}
	for _, prefix := range s.Prefixes {
		flags = append(flags, "--prefix", prefix)
	}
	if s.Dependents {
		flags = append(flags, "--dependents")
	}
	if s.EtcdPrefix != "" {
		flags = append(flags, "--etcd-prefix", s.EtcdPrefix)
	}
	return flags
}
