package diagnosis

import (
	"fmt"
	"slices"
)

// fewInodes is less than the files that a member creates between two compactions of its store.
const fewInodes = 100

func (f FileSystem) lacksInodes() bool { return f.Inodes != nil && *f.Inodes < fewInodes }

func (d *diagnosis) fullDisks() {
	for _, h := range d.only(func(h host) bool { return h.MissingMount == "" }) {
		f := Finding{Where: h.Name, Code: DiskFull, Needs: DiskSpace, Next: status, Warning: h.Member.Serves && len(d.alarmed("NOSPACE")) == 0}
		switch disks := h.Surroundings.Disks; {
		case h.DiskBytes > 0 && h.Free < LowSpace:
			f.What = fmt.Sprintf("only %d MiB are free for %s", h.Free>>20, h.DataDir)
			f.Remedy = "free disk space: with a full disk the member stops; muster doctor lists data that was moved aside"
		case len(disks) > 0 && disks[0].Dir == h.DataDir && disks[0].lacksInodes():
			f.What = fmt.Sprintf("only %d inodes are free for %s, so the member can hardly create files", *disks[0].Inodes, h.DataDir)
			f.Remedy = "delete files on " + disks[0].Mount + "; du --inodes shows where they are"
		default:
			continue
		}
		d.add(f)
	}
}

// fullSystemDisks reports the file systems beside that of the data.
func (d *diagnosis) fullSystemDisks() {
	for _, h := range d.hosts {
		if _, full := d.found.With(DiskFull).About(h.Name); full && len(h.Surroundings.Disks) == 1 {
			continue
		}
		for _, disk := range h.Surroundings.Disks {
			lack := fmt.Sprintf("%d MiB", disk.Free>>20)
			if disk.lacksInodes() {
				lack = fmt.Sprintf("%d inodes", *disk.Inodes)
			}
			if disk.Dir != h.DataDir && (disk.Free < LowSystemSpace || disk.lacksInodes()) {
				d.add(Finding{
					Where: h.Name, Code: SystemDiskFull, Warning: true, Needs: DiskSpace, Next: status,
					Refuses: h.Surroundings.MissingProgram != "" || disk.Free == 0 || disk.lacksInodes(),
					What:    fmt.Sprintf("only %s are free on %s, the file system of %s; a renewal, an upgrade or a scheduled snapshot can fail", lack, disk.Mount, disk.Dir),
					Remedy:  "delete files on " + disk.Mount + ", or enlarge it",
				})
			}
		}
	}
}

// unfit reports why apply would refuse a host. If a member has its data, other rules report the faults of its kubelet.
func (d *diagnosis) unfit() {
	d.unclaimedData()
	for _, h := range d.hosts {
		for _, f := range h.Unfit {
			f.Warning, f.Refuses, f.Needs, f.Next = true, true, Inspection, status
			switch {
			case f.Code != KubeletStopped:
			case !h.HasData && h.MissingMount == "":
				f.Next, f.Remedy = d.newNode(h)
			case h.Installation.KubeletStopped && h.data.state == intact && len(d.only(d.needsReplacement)) == 0:
				continue
			case h.Installation.KubeletStopped:
				f = kubeletStopped(h)
				f.Refuses = true
			}
			d.add(f)
		}
	}
}

// unclaimedData reports data without a record, as after a new operating system. Only the data of musterd says whose it is.
func (d *diagnosis) unclaimedData() {
	for _, h := range d.only(func(h host) bool {
		return h.HasData && h.CA+h.ClusterID+h.MemberFile == "" && !h.OtherEtcd && !h.Installed
	}) {
		f := Finding{
			Where: h.Name, Code: HostUnfit, Warning: true, Refuses: true, Needs: Inspection, Next: status,
			What:   h.DataDir + " contains data, and no record says which cluster it belongs to",
			Remedy: "move that directory away, and " + status.run() + " again",
		}
		if len(d.serving()) == 0 {
			f.Remedy += "; keep it, because it may have writes that no backup has"
		}
		d.add(f)
	}
}

// newNode is the fix for a stacked node without data and without a kubelet. Only kubeadm configures a kubelet.
func (d *diagnosis) newNode(h host) (Command, string) {
	const condition = "if the node is new, or kubeadm reset has run there, "
	otherwise := "; otherwise " + kubeletStopped(h).Next.run()
	if len(d.serving()) > 0 {
		join := Command{KubeadmJoin, h.Name}
		return join, condition + "run the script that " + join.String() + " prints" + otherwise
	}
	if slices.ContainsFunc(d.hosts, func(other host) bool { return other.HasData }) {
		return status, condition + "delete it from the inventory until the cluster serves again" + otherwise
	}
	create := Command{KubeadmInit, "FILE --restore"}
	return create, condition + "keep only one node in the inventory, and run the script that " + create.String() + " prints" + otherwise
}

// obstructions turns a warning into a problem if a command that another finding names would refuse because of it.
func (d *diagnosis) obstructions() {
	all := d.found
	d.found = slices.DeleteFunc(slices.Clone(all), func(f Finding) bool { // a person has to work on that host anyway
		return f.Refuses && f.Needs == Inspection && slices.ContainsFunc(all, func(g Finding) bool { return g.Where == f.Where && !g.Warning && g.Needs != "" })
	})
	refused := d.only(func(h host) bool {
		return slices.ContainsFunc(d.found, func(f Finding) bool { return f.Refuses && (f.Where == h.Name || f.Where == Cluster) })
	})
	// apply leaves out a minority of the hosts, and repairs the others.
	minority := 2*(len(refused)+len(d.found.With(HostUnreachable))) < len(d.hosts)
	for i, f := range d.found {
		if f.Refuses && slices.ContainsFunc(d.found, func(g Finding) bool {
			return g.Next.Verb.changesHosts() && (g.Next.Verb != Apply || !minority || g.Where == f.Where || g.Where == Cluster)
		}) {
			d.found[i].Warning = false
		}
	}
}
