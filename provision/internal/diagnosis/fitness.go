package diagnosis

import (
	"fmt"
	"slices"
)

// fewInodes is less than the files that a member creates between two compactions of its store.
const fewInodes = 100

func (f FileSystem) lacksInodes() bool { return f.Inodes != nil && *f.Inodes < fewInodes }

func fullDisks(c *cluster) (found Findings) {
	for _, h := range c.examined {
		if f, isFull := fullDisk(c, h); isFull {
			found = append(found, f)
		}
	}
	return found
}

// LacksSpace judges the free bytes of the disk of a directory.
func LacksSpace(name, dir string, free, needed int64) (_ Finding, lacks bool) {
	return Finding{
		Where: name, Code: DiskFull, Needs: DiskSpace, Next: status,
		What:   fmt.Sprintf("only %d MiB are free for %s", free>>20, dir),
		Remedy: fmt.Sprintf("free disk space until %d MiB are available", needed>>20),
	}, free < needed
}

func fullDisk(c *cluster, h examinedHost) (_ Finding, isFull bool) {
	f, lacksBytes := LacksSpace(h.Name, h.DataDir, h.Free, LowSpace)
	around, ok := h.Environment.Get()
	switch disks := around.Disks; {
	case h.MissingMount != "": // that is the wrong disk
		return f, false
	case h.DiskBytes > 0 && lacksBytes:
		f.Remedy = "free disk space: with a full disk the member stops; muster doctor lists old data that was renamed"
	case ok && len(disks) > 0 && disks[0].Dir == h.DataDir && disks[0].lacksInodes():
		f.What = fmt.Sprintf("only %d inodes are free for %s, so the member can hardly create files", *disks[0].Inodes, h.DataDir)
		f.Remedy = "delete files on " + disks[0].Mount + "; du --inodes shows where they are"
	default:
		return f, false
	}
	f.Warning = h.Serves() && len(c.alarmed("NOSPACE")) == 0
	return f, true
}

// fullSystemDisks reports the file systems beside that of the data.
func fullSystemDisks(c *cluster) (found Findings) {
	for _, h := range c.examined {
		around, ok := h.Environment.Get()
		if _, isFull := fullDisk(c, h); !ok || isFull && len(around.Disks) == 1 {
			continue
		}
		for _, disk := range around.Disks {
			lack := fmt.Sprintf("%d MiB", disk.Free>>20)
			if disk.lacksInodes() {
				lack = fmt.Sprintf("%d inodes", *disk.Inodes)
			}
			if disk.Dir != h.DataDir && (disk.Free < LowSystemSpace || disk.lacksInodes()) {
				found = append(found, Finding{
					Where: h.Name, Code: SystemDiskFull, Warning: true, Needs: DiskSpace, Next: status,
					Refuses: around.MissingProgram != "" || disk.Free == 0 || disk.lacksInodes(),
					What:    fmt.Sprintf("only %s are free on %s, the file system of %s; a renewal, an upgrade or a scheduled snapshot can fail", lack, disk.Mount, disk.Dir),
					Remedy:  "delete files on " + disk.Mount + ", or enlarge it",
				})
			}
		}
	}
	return found
}

// unfitHosts reports why apply would refuse a host. If a member has its data, other rules report the faults of its kubelet.
func unfitHosts(c *cluster) (found Findings) {
	found = unclaimedData(c)
	for _, h := range c.examined {
		for _, f := range h.Unfit {
			f.Warning, f.Refuses, f.Needs, f.Next = true, true, Inspection, status
			switch {
			case f.Code != KubeletStopped:
			case !h.HasData && h.MissingMount == "":
				f.Next, f.Remedy = newNode(c, h)
				f = h.withDependencyError(f)
			case h.Installation.KubeletStopped && h.data.state == intact && !slices.ContainsFunc(c.examined, c.needsReplacement):
				continue
			case h.Installation.KubeletStopped:
				f = kubeletStopped(h)
				f.Refuses = true
			}
			found = append(found, f)
		}
	}
	return found
}

// unclaimedData reports data without a record, as after a new operating system. Only the data of musterd says whose it is.
func unclaimedData(c *cluster) (found Findings) {
	for _, h := range only(c.examined, func(h examinedHost) bool {
		return h.HasData && h.CA+h.ClusterID+h.MemberFile == "" && !h.OtherEtcd && !h.Installed
	}) {
		f := UnclaimedData(h.Name, h.DataDir)
		if !c.Serves() {
			f.Remedy += "; keep it, because it may have writes that no backup has"
		}
		found = append(found, f)
	}
	return found
}

// newNode is the fix for a stacked node without data and without a kubelet. Only kubeadm configures a kubelet.
func newNode(c *cluster, h examinedHost) (Command, string) {
	const condition = "if the node is new, or kubeadm reset has run there, "
	otherwise := "; otherwise " + kubeletStopped(h).Next.run()
	if c.Serves() {
		join := Command{KubeadmJoin, h.Name}
		return join, condition + "run the script that " + join.String() + " prints" + otherwise
	}
	if slices.ContainsFunc(c.examined, func(other examinedHost) bool { return other.HasData }) {
		return status, condition + "delete it from the inventory until the cluster serves again" + otherwise
	}
	create := Command{KubeadmInit, "FILE --restore"}
	return create, condition + "keep only one node in the inventory, and run the script that " + create.String() + " prints" + otherwise
}

// ShowFitness reports whether the findings name the hosts that apply would refuse. Some findings hide that, because
// the next command is another one, or has not been chosen yet.
func (all Findings) ShowFitness() bool { return !all.has(NotInstalled, Interrupted, RestoredByHand) }

// UnclaimedData returns the finding about data without a record.
func UnclaimedData(name, dir string) Finding {
	return Finding{
		Where: name, Code: HostUnfit, Warning: true, Refuses: true, Needs: Inspection, Next: status,
		What:   dir + " contains data, and no record says which cluster it belongs to",
		Remedy: "move that directory away, and " + status.run() + " again",
	}
}
