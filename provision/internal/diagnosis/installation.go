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
	// Suspicions stand in for the check of the start, which etcd and earlier releases lack.
	Suspicions []string `json:",omitzero"`
	// Disabled reports a unit that does not start at boot.
	Disabled, KubeletStopped bool `json:",omitzero"`
	// Owner is the account of the member, USER:GROUP.
	Owner string
}

// Surroundings are the parts of a host that a member needs beside its own files.
type Surroundings struct {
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

func (h host) obstacles() []string {
	all := slices.Clone(h.Installation.Obstacles)
	if h.Trial.State != Present {
		all = append(all, h.Installation.Suspicions...)
	} else if len(all) == 0 { // musterd would only repeat them
		all = slices.Clone(h.Trial.Value)
	}
	if program := h.Surroundings.MissingProgram; program != "" {
		all = append(all, "the binary "+program+" is missing, or cannot be run")
	}
	if cause := h.Surroundings.ImageBar.Cause(); cause != "" {
		all = append(all, cause)
	}
	return all
}

// damageAtStart returns the error of a check of the start that has found files of the data missing or damaged.
func (h Host) damageAtStart() string {
	for _, fault := range h.Trial.Value {
		if showsDamage(fault) {
			return fault
		}
	}
	return ""
}

const mountWritable = "look for errors of the disk in dmesg, and mount it writable again"

// repair returns a finding with the fix for the obstacles of a member. apply cannot repair what it has not installed.
func (d *diagnosis) repair(h host, installer Command, purpose string) Finding {
	if bar := h.Surroundings.ImageBar; bar.Cause() != "" {
		return bar.Repair(h.Name)
	}
	f := Finding{Where: h.Name, Next: installer, Remedy: installer.run() + purpose}
	faults := strings.Join(h.Trial.Value, "; ")
	switch inData := strings.Contains(faults, h.DataDir+"/"); {
	case faults == "" || len(h.Installation.Obstacles)+len(h.Installation.Suspicions) > 0:
	case inData && strings.Contains(faults, "permission denied") && h.Start != "":
		script := shellword.Join("chown", "-R", h.Installation.Owner, h.DataDir) + " && " + shellword.Join("chmod", "-R", "u+rwX", h.DataDir)
		f.Next = onHost(h, shellword.Quote(script))
		f.Remedy = f.Next.run()
	case strings.Contains(faults, "read-only file system"):
		f.Needs, f.Next, f.Remedy = Disk, status, mountWritable
	case h.Settings.DropIn != "":
		f.Needs, f.Remedy = Inspection, "correct or delete "+h.Settings.DropIn+", and "+f.Remedy
	case h.applyChanges(faults):
	case h.failsOnData(faults):
		f = d.generalRepair(h, f, faults)
	default:
		f.Needs, f.Next = Inspection, status
		f.Remedy = "correct that on the host, or change the flag in the inventory and " + apply.run()
	}
	return f
}

// ends reports whether the member is known to have no process that lasts.
func (h host) ends() bool {
	m := h.Member
	return !m.Serves && (!h.Running || exitLine(h.Host) != "" || m.ID == "" && !m.Leaderless && !m.Unknown && !h.Starting)
}

// installer is the command that installs what a host lacks. A replacement does that, too.
func (d *diagnosis) installer() Command {
	if lost := d.only(d.needsReplacement); len(lost) > 0 {
		return Command{Replace, names(lost, " ")}
	}
	return apply
}

// repairer is the installer for a member that is down. Without a quorum only apply works.
func (d *diagnosis) repairer() Command {
	if len(d.serving()) == 0 {
		return apply
	}
	return d.installer()
}

// cannotStart reports the members that are down for a cause on their own host.
func (d *diagnosis) cannotStart() {
	for _, h := range d.only(func(h host) bool { return h.data.state == intact && h.Installed && h.ends() && !d.explained(h) }) {
		taken, isTaken := h.Unfit.With(PortTaken).About(h.Name)
		f, exited := Finding{Where: h.Name, Code: CannotStart, Next: apply}, exitLine(h.Host)
		switch obstacles := h.obstacles(); {
		case h.Installation.KubeletStopped:
			f = kubeletStopped(h)
		case isTaken:
			f.Code, f.Needs, f.Next = PortTaken, Inspection, status
			f.What, f.Remedy = "the member cannot start: "+taken.What, taken.Remedy
		case h.LostAddress != "": // the rule on addresses has the fix
			continue
		case len(obstacles) > 0:
			f = d.repair(h, d.repairer(), " to repair that")
			f.Code, f.What = CannotStart, "the member cannot start: "+strings.Join(obstacles, "; ")
		case strings.Contains(exited, h.DataDir+"/") && strings.Contains(exited, "permission denied") && h.Start != "" && h.Installation.Owner != "":
			f.Next = onHost(h, shellword.Join("chown", "-R", h.Installation.Owner, h.DataDir))
			f.What, f.Remedy = "the member cannot use its own files: "+exited, f.Next.run()
		default:
			continue
		}
		d.add(f)
	}
}

func kubeletStopped(h host) Finding {
	next := onHost(h, "systemctl start kubelet")
	return Finding{
		Where: h.Name, Code: KubeletStopped, Warning: !h.ends(), Next: next,
		What:   "the kubelet is not running, and only it starts the pod of the member",
		Remedy: next.run() + "; if it stops again, journalctl -u kubelet on that host has the reason",
	}
}

// wouldNotStart warns of members that run only because they started before the damage.
func (d *diagnosis) wouldNotStart() {
	for _, h := range d.only(func(h host) bool { return h.data.state == intact && !h.ends() && !d.explained(h) }) {
		obstacles := h.obstacles()
		if h.Installation.Disabled {
			obstacles = append(obstacles, h.Unit+" does not start at boot")
		}
		if _, told := d.found.With(KubeletStopped).About(h.Name); h.Installation.KubeletStopped && !told {
			d.add(kubeletStopped(h))
		}
		if len(obstacles) > 0 {
			f := d.repair(h, apply, " before you restart a member or a host")
			f.Code, f.Warning, f.What = WouldNotStart, true, "the member runs, but would not start again: "+strings.Join(obstacles, "; ")
			d.add(f)
		}
	}
}

// installationDiffers leaves out the hosts for which another finding already names a repair.
func (d *diagnosis) installationDiffers() {
	for _, h := range d.only(func(h host) bool {
		return h.data.state == intact && len(h.Installation.Differences) > 0 && !d.explained(h)
	}) {
		if _, named := d.found.With(WouldNotStart).About(h.Name); !named {
			d.add(Finding{
				Where: h.Name, Code: InstallationDiffers, Warning: true, Next: apply,
				What: strings.Join(h.Installation.Differences, "; "), Remedy: "if the inventory is current, " + apply.run() + " to correct it",
			})
		}
	}
}
