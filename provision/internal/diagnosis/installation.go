package diagnosis

import (
	"slices"
	"strings"

	"muster/templates/shellword"
)

// Installation compares what muster has installed on a host with the inventory. It is zero unless the
// member was verified, and muster can see the files.
type Installation struct {
	// Obstacles keep the member from starting. Differences are the other things that apply would correct.
	Obstacles, Differences []string `json:",omitzero"`
	// Suspicions stand in for the check of the start, which etcd lacks.
	Suspicions []string `json:",omitzero"`
	// Disabled reports a unit that does not start at boot.
	Disabled, KubeletStopped bool `json:",omitzero"`
	// Owner is the account of the member, USER:GROUP.
	Owner string
}

// HostEnvironment has the parts of a host that a member needs beside its own files.
type HostEnvironment struct {
	// MissingProgram is the program of the unit, if it cannot be run.
	MissingProgram string `json:",omitzero"`
	// Manifests are further files for the pod of the member. OtherPod reports that one differs from muster's.
	Manifests []string `json:",omitzero"`
	OtherPod  bool     `json:",omitzero"`
	ImageBar  ImageBar `json:",omitzero"`
	// Disks has each file system once, first that of the data.
	Disks []FileSystem `json:",omitzero"`
	// SnapshotBytes is the size of the scheduled snapshots, and SnapshotRoom their disk if that is known.
	SnapshotBytes int64         `json:",omitzero"`
	SnapshotRoom  *SnapshotRoom `json:",omitzero"`
	Pressure      []Pressure    `json:",omitzero"`
}

// FileSystem is the one that has Dir.
type FileSystem struct {
	Dir, Mount string
	Free       int64 // bytes
	// Inodes is the number of files that can still be created; nil if there is no such limit.
	Inodes *int64 `json:",omitzero"`
}

func (h examinedHost) obstacles() []string {
	all := slices.Clone(h.Installation.Obstacles)
	if faults, checked := h.StartCheck.Get(); !checked {
		all = append(all, h.Installation.Suspicions...)
	} else if len(all) == 0 { // musterd would only repeat them
		all = slices.Clone(faults)
	}
	around, ok := h.Environment.Get()
	if ok && around.MissingProgram != "" {
		all = append(all, "the binary "+around.MissingProgram+" is missing, or cannot be run")
	}
	if ok && around.ImageBar.Cause() != "" {
		all = append(all, around.ImageBar.Cause())
	}
	return all
}

// startFaults returns the errors that a check of the start is known to have found.
func (h *Host) startFaults() []string {
	if faults, ok := h.StartCheck.Get(); ok {
		return faults
	}
	return nil
}

// damageAtStart returns the error of a check of the start that has found files of the data missing or damaged.
func (h *Host) damageAtStart() string {
	for _, fault := range h.startFaults() {
		if showsDamage(fault) {
			return fault
		}
	}
	return ""
}

const mountWritable = "look for errors of the disk in dmesg, and mount it writable again"

// repairOf returns a finding with the fix for the obstacles of a member. apply cannot repair what it has not installed.
func repairOf(c *cluster, h examinedHost, installer Command, purpose string) Finding {
	if around, ok := h.Environment.Get(); ok && around.ImageBar.Cause() != "" {
		return around.ImageBar.Repair(h.Name)
	}
	f := Finding{Where: h.Name, Next: installer, Remedy: installer.run() + purpose}
	faults := strings.Join(h.startFaults(), "; ")
	settings, hasSettings := h.Settings.Get()
	switch inData := strings.Contains(faults, h.DataDir+"/"); {
	case faults == "" || len(h.Installation.Obstacles)+len(h.Installation.Suspicions) > 0:
	case inData && strings.Contains(faults, "permission denied") && h.Start != "":
		script := shellword.Join("chown", "-R", h.Installation.Owner, h.DataDir) + " && " + shellword.Join("chmod", "-R", "u+rwX", h.DataDir)
		f.Next = onHost(h.Name, shellword.Quote(script))
		f.Remedy = f.Next.run()
	case strings.Contains(faults, "read-only file system"):
		f.Needs, f.Next, f.Remedy = Disk, status, mountWritable
	case hasSettings && settings.DropIn != "":
		f.Needs, f.Remedy = Inspection, "correct or delete "+settings.DropIn+", and "+f.Remedy
	case h.applyChanges(faults):
	case h.failsOnData(faults):
		f = generalRepair(c, h, f, faults)
	default:
		f.Needs, f.Next = Inspection, status
		f.Remedy = "correct that on the host, or change the flag in the inventory and " + apply.run()
	}
	return f
}

// ends reports whether the member is known to have no process that lasts.
func (h examinedHost) ends() bool {
	// A process that answers nowhere, and is not new, is between two crashes.
	refusesConnections := !h.Answers() && !h.leaderless() && !h.Unanswered() && !h.Starting()
	return !h.Serves() && (!h.Running || exitLine(h) != "" || refusesConnections)
}

// installingCommand is the command that installs what a host lacks. A replacement does that, too.
func installingCommand(c *cluster) Command {
	if lost := only(c.examined, c.needsReplacement); len(lost) > 0 {
		return Command{Replace, names(lost, " ")}
	}
	return apply
}

// repairingCommand is the installer for a member that is down. Without a quorum only apply works.
func repairingCommand(c *cluster) Command {
	if !c.Serves() {
		return apply
	}
	return installingCommand(c)
}

// cannotStart reports the members that are down for a cause on their own host.
func cannotStart(c *cluster) (found Findings) {
	for _, h := range only(c.examined, func(h examinedHost) bool { return h.data.state == intact && h.Installed && h.ends() }) {
		taken, isTaken := h.Unfit.With(PortTaken).About(h.Name)
		f, exited := Finding{Where: h.Name, Code: CannotStart, Next: apply}, exitLine(h)
		switch obstacles := h.obstacles(); {
		case h.Installation.KubeletStopped:
			f = kubeletStopped(h)
		case isTaken:
			f.Code, f.Needs, f.Next = PortTaken, Inspection, status
			f.What, f.Remedy = "the member cannot start: "+taken.What, taken.Remedy
		case h.LostAddress != "": // the rule on addresses has the fix
			continue
		case len(obstacles) > 0:
			f = repairOf(c, h, repairingCommand(c), " to repair that")
			f.Code, f.What = CannotStart, "the member cannot start: "+strings.Join(obstacles, "; ")
			f = h.withDependencyError(f)
		case strings.Contains(exited, h.DataDir+"/") && strings.Contains(exited, "permission denied") && h.Start != "" && h.Installation.Owner != "":
			f.Next = onHost(h.Name, shellword.Join("chown", "-R", h.Installation.Owner, h.DataDir))
			f.What, f.Remedy = "the member cannot use its own files: "+exited, f.Next.run()
			f = h.withDependencyError(f)
		default:
			continue
		}
		found = append(found, f)
	}
	return found
}

func kubeletStopped(h examinedHost) Finding {
	next := onHost(h.Name, "systemctl start kubelet")
	return h.withDependencyError(Finding{
		Where: h.Name, Code: KubeletStopped, Warning: !h.ends(), Next: next,
		What:   "the kubelet is not running, and only it starts the pod of the member",
		Remedy: next.run() + "; if it stops again, journalctl -u kubelet on that host has the reason",
	})
}

// wouldNotStart warns of members that run only because they started before the damage.
func wouldNotStart(c *cluster) (found Findings) {
	for _, h := range only(c.examined, func(h examinedHost) bool { return h.data.state == intact && !h.ends() }) {
		obstacles := h.obstacles()
		if h.Installation.Disabled {
			obstacles = append(obstacles, h.Unit+" does not start at boot")
		}
		if h.Installation.KubeletStopped {
			found = append(found, kubeletStopped(h))
		}
		if len(obstacles) > 0 {
			f := repairOf(c, h, apply, " before you restart a member or a host")
			f.Code, f.Warning, f.What = WouldNotStart, true, "the member runs, but would not start again: "+strings.Join(obstacles, "; ")
			found = append(found, f)
		}
	}
	return found
}

// installationDiffers reports what apply would correct.
func installationDiffers(c *cluster) (found Findings) {
	for _, h := range only(c.examined, examinedHost.hasIntactData) {
		if differences := h.Installation.Differences; len(differences) > 0 {
			found = append(found, Finding{
				Where: h.Name, Code: InstallationDiffers, Warning: true, Next: apply,
				What: strings.Join(differences, "; "), Remedy: "if the inventory is current, " + apply.run() + " to correct it",
			})
		}
	}
	return found
}
