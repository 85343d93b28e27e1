package diagnosis

import (
	"path"
	"regexp"
	"slices"

	"muster/templates/shellword"
)

// StaticPod is a pod that the kubelet of a machine is to run from a file.
type StaticPod struct {
	Machine, Namespace, Name, Manifest string
	// Copies are further files for the same pod.
	Copies []string `json:",omitzero"`
	// Refusal is why the kubelet has not admitted the pod. It tries again only after its restart, or with another manifest.
	Refusal Quote `json:",omitzero"`
}

// SystemNamespace has the pods of the control plane.
const SystemNamespace = "kube-system"

// LowerRequests is the fix for a node on which the member leaves too little room.
const LowerRequests = "lower server.resources.requests in the inventory"

var noRoom = regexp.MustCompile(`res: (cpu|memory),|resource: (cpu|memory),`)

// LacksRoom reports whether the kubelet has refused a pod because the requests of CPU time or memory do not fit together.
func LacksRoom(refusal Quote) bool { return noRoom.MatchString(refusal.Line) }

func isMember(c *cluster, p StaticPod) bool {
	return c.Setup.Stacked && p.Namespace == SystemNamespace && p.Name == "etcd"
}

// refusedMembers explains a member that the kubelet does not start, before the rule that knows no cause.
func refusedMembers(c *cluster) Findings {
	return refusals(c, func(p StaticPod) bool { return isMember(c, p) })
}

func refusedPods(c *cluster) Findings {
	return refusals(c, func(p StaticPod) bool { return !isMember(c, p) })
}

func refusals(c *cluster, concerns func(StaticPod) bool) (found Findings) {
	for _, p := range staticPodsOf(c) {
		if p.Refusal.Line == "" || p.Namespace != SystemNamespace || !concerns(p) {
			continue
		}
		restart := Command{Exec, p.Machine + " -- systemctl restart kubelet"}
		f := Finding{
			Where: p.Machine, Code: PodRefused, Needs: Inspection, Next: status,
			What:   "the kubelet has refused the static pod " + p.Name,
			Remedy: "correct what the kubelet names, and " + restart.run(),
		}
		essential := isMember(c, p) || slices.Contains([]string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"}, p.Name)
		f.Warning = !essential || c.Setup.Partial
		if LacksRoom(p.Refusal) && c.Setup.Stacked {
			f.Remedy = LowerRequests + ", and " + apply.run() + "; or make room on the node, and " + restart.run()
		}
		f.quote(p.Refusal)
		found = append(found, f)
	}
	return found
}

// secondManifests reports the files that the kubelet may run instead of the right ones. It reads all but hidden files.
func secondManifests(c *cluster) (found Findings) {
	for _, h := range c.hosts {
		around, ok := h.Environment.Get()
		if !ok {
			continue
		}
		for _, file := range around.Manifests {
			found = append(found, secondManifest(c, h.Name, file, "muster's manifest", "the member"))
		}
	}
	for _, p := range staticPodsOf(c) {
		if p.Namespace != SystemNamespace || isMember(c, p) {
			continue
		}
		for _, file := range p.Copies {
			found = append(found, secondManifest(c, p.Machine, file, p.Manifest, "that pod"))
		}
	}
	return found
}

func secondManifest(c *cluster, machine, file, original, pod string) Finding {
	away := path.Join(path.Dir(path.Dir(file)), path.Base(file)+"."+c.Now.UTC().Format("20060102T150405Z"))
	next := Command{Exec, machine + " -- " + shellword.Quote(shellword.Join("mv", file, away))}
	return Finding{
		Where: machine, Code: SecondManifest, Warning: true, Next: next,
		What:   file + " describes the same pod as " + original + ", and the kubelet may run either",
		Remedy: pod + " may restart, so on one host at a time " + next.run(),
	}
}

func staticPodsOf(c *cluster) (all []StaticPod) {
	for _, m := range c.APIServerHosts {
		if pods, ok := m.StaticPods.Get(); ok {
			all = append(all, pods...)
		}
	}
	return all
}
