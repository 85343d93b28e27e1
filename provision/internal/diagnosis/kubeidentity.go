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

// HeldKubernetes compares what the cluster has with what muster has last seen.
type HeldKubernetes struct {
	// Present is the one at the prefix of Known. Known is zero if nothing is remembered, or Present is unknown.
	Known, Present Kubernetes
	// ForOperation reports that an operation asks, which the loss must not stop.
	ForOperation bool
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
func (d *diagnosis) lostKubernetes() {
	known, present := d.Kubernetes.Known, d.Kubernetes.Present
	if known.Created == 0 {
		return
	}
	if !known.Is(present) {
		d.add(d.deletedKubernetes(known, present))
		return
	}
	for _, a := range d.APIServers {
		if prefix := KubernetesPrefix(a.Prefix); a.runs() && prefix != known.Prefix && !slices.Contains(known.Neighbours, prefix) {
			d.add(Finding{
				Where: a.Machine, Code: KubernetesLost, Needs: Inspection, Next: status,
				What:   fmt.Sprintf("the kube-apiserver has --etcd-prefix=%s, so it sees none of the objects below %s", prefix, known.Prefix),
				Remedy: fmt.Sprintf("set --etcd-prefix=%s and restart it; %s", known.Prefix, acceptKubernetes),
			})
		}
	}
}

func (d *diagnosis) deletedKubernetes(known, present Kubernetes) Finding {
	f := Finding{Where: Cluster, Code: KubernetesLost, Needs: Choice, Warning: d.Kubernetes.ForOperation}
	change := "is gone"
	if present.Created != 0 {
		change = "was created again"
	}
	f.What = fmt.Sprintf("the objects of Kubernetes below %s were deleted: the namespace kube-system %s; muster last saw it at %s",
		known.Prefix, change, known.Seen.Format(time.RFC3339))
	if d.Backup == nil {
		f.Next = Command{Verb: BackupList}
		f.Remedy = fmt.Sprintf("%s, and restore the newest snapshot from before the loss (revision %d still had the objects); %s",
			f.Next.run(), known.Revision, acceptKubernetes)
		return f
	}
	f.Next = Command{BackupHistory, shellword.Quote(known.Key())}
	f.Remedy = f.Next.run() + ", which prints the command that restores the last state with them; " + acceptKubernetes
	return f
}
