package diagnosis

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"time"

	"muster/templates/shellword"
)

// Kubernetes tells one Kubernetes from another by its namespace kube-system, which the API refuses to delete.
// It is zero if the cluster has none.
type Kubernetes struct {
	// Prefix is its --etcd-prefix, with a slash at the start and none at the end.
	Prefix string
	// UID is empty if the namespace is encrypted. Created is the revision at which its key was created.
	UID     string
	Created int64
	// Seen is when the cluster last had it, and Revision that of the cluster then.
	Seen     time.Time
	Revision int64
	// Neighbours are the prefixes of other kube-apiservers at the time when it was first seen.
	Neighbours []string
}

// KubernetesPrefix returns the value of --etcd-prefix in the form of Kubernetes.Prefix.
func KubernetesPrefix(flag string) string { return path.Join("/", cmp.Or(flag, "registry")) }

// Key returns that of the namespace kube-system.
func (k Kubernetes) Key() string { return path.Join(k.Prefix, "namespaces/kube-system") }

// Is reports whether two are the same. A partial restore creates the key again, with the same UID.
func (k Kubernetes) Is(other Kubernetes) bool {
	if k.UID != "" && other.UID != "" {
		return k.Prefix == other.Prefix && k.UID == other.UID
	}
	return k.Prefix == other.Prefix && k.Created == other.Created
}

// KubeIdentity is the Kubernetes that a cluster has at the prefix in the ledger, or else at that of its kube-apiservers.
type KubeIdentity struct {
	Kubernetes
	ClusterID string
	// Known is that of the state file or the hosts; zero if they describe another cluster, or a person has given it up.
	Known Kubernetes `json:",omitzero"`
}

// Prefixes returns those of the kube-apiservers that are known to work, by the order of their machines.
func Prefixes(servers []APIServer) (all []string) {
	for _, a := range servers {
		if prefix := KubernetesPrefix(a.Prefix); a.runs() && !slices.Contains(all, prefix) {
			all = append(all, prefix)
		}
	}
	return all
}

// runs reports a process, whose flags are known.
func (a APIServer) runs() bool { return !a.NotFound && a.Stopped == "" }

const acceptKubernetes = "if that is intended, run muster status --accept-new-kubernetes"

// lostKubernetes finds a loss that nothing else shows: a kube-apiserver creates its defaults again, and is ready.
func lostKubernetes(c *cluster) (found Findings) {
	identity, ok := c.KubeIdentity.Get()
	known, present := identity.Known, identity.Kubernetes
	isBehindLedger := present.Revision < known.Revision // the rules on lost writes report that
	if !ok || known.Created == 0 || isBehindLedger {
		return found
	}
	if !known.Is(present) {
		found = append(found, deletedKubernetes(c, known, present))
		return found
	}
	for _, a := range c.apiServers {
		if prefix := KubernetesPrefix(a.Prefix); a.runs() && prefix != known.Prefix && !slices.Contains(known.Neighbours, prefix) {
			found = append(found, Finding{
				Where: a.Machine, Code: KubernetesLost, Needs: Inspection, Next: status,
				What:   fmt.Sprintf("the kube-apiserver has --etcd-prefix=%s, so it sees none of the objects below %s", prefix, known.Prefix),
				Remedy: fmt.Sprintf("set --etcd-prefix=%s and restart it; %s", known.Prefix, acceptKubernetes),
			})
		}
	}
	return found
}

func deletedKubernetes(c *cluster, known, present Kubernetes) Finding {
	f := Finding{Where: Cluster, Code: KubernetesLost, Needs: Choice, Warning: !c.Setup.Inspects} // the loss must not stop an operation
	change := "is gone"
	if present.Created != 0 {
		change = "was created again"
	}
	f.What = fmt.Sprintf("the objects of Kubernetes below %s were deleted: the namespace kube-system %s; muster last saw it at %s",
		known.Prefix, change, known.Seen.Format(time.RFC3339))
	if c.backup == nil {
		f.Next = Command{Verb: BackupList}
		f.Remedy = fmt.Sprintf("%s, and restore the newest snapshot from before the loss (revision %d still had the objects); %s",
			f.Next.run(), known.Revision, acceptKubernetes)
		return f
	}
	f.Next = Command{BackupHistory, shellword.Quote(known.Key())}
	f.Remedy = f.Next.run() + ", which prints the command that restores the last state with them; " + acceptKubernetes
	return f
}
