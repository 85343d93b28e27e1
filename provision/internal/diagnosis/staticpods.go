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

func (d *diagnosis) isMember(p StaticPod) bool {
	return d.Stacked && p.Namespace == SystemNamespace && p.Name == "etcd"
}

// refusedMembers explains a member that the kubelet does not start, before the rule that knows no cause.
func (d *diagnosis) refusedMembers() {
	d.refusals(func(p StaticPod) bool { return d.isMember(p) })
}

func (d *diagnosis) refusedPods() {
	d.refusals(func(p StaticPod) bool { return !d.isMember(p) })
}

func (d *diagnosis) refusals(concerns func(StaticPod) bool) {
	for _, p := range d.StaticPods {
		if p.Refusal.Line == "" || p.Namespace != SystemNamespace || !concerns(p) {
			continue
		}
		restart := Command{Exec, p.Machine + " -- systemctl restart kubelet"}
		f := Finding{
			Where: p.Machine, Code: PodRefused, Needs: Inspection, Next: status,
			What:   "the kubelet has refused the static pod " + p.Name,
			Remedy: "correct what the kubelet names, and " + restart.run(),
		}
		essential := d.isMember(p) || slices.Contains([]string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"}, p.Name)
		f.Warning = !essential || d.Partial
		if LacksRoom(p.Refusal) && d.Stacked {
			f.Remedy = LowerRequests + ", and " + apply.run() + "; or make room on the node, and " + restart.run()
		}
		f.quote(p.Refusal)
		d.add(f)
	}
}

// secondManifests reports the files that the kubelet may run instead of the right ones. It reads all but hidden files.
func (d *diagnosis) secondManifests() {
	for _, h := range d.hosts {
		for _, file := range h.Surroundings.Manifests {
			d.add(d.secondManifest(h.Name, file, "muster's manifest", "the member"))
		}
	}
	for _, p := range d.StaticPods {
		if p.Namespace != SystemNamespace || d.isMember(p) {
			continue
		}
		for _, file := range p.Copies {
			d.add(d.secondManifest(p.Machine, file, p.Manifest, "that pod"))
		}
	}
}

func (d *diagnosis) secondManifest(machine, file, original, pod string) Finding {
	away := path.Join(path.Dir(path.Dir(file)), path.Base(file)+"."+d.Now.UTC().Format("20060102T150405Z"))
	next := Command{Exec, machine + " -- " + shellword.Quote(shellword.Join("mv", file, away))}
	return Finding{
		Where: machine, Code: SecondManifest, Warning: true, Next: next,
		What:   file + " describes the same pod as " + original + ", and the kubelet may run either",
		Remedy: pod + " may restart, so on one host at a time " + next.run(),
	}
}
