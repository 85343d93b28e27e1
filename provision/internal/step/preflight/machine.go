package preflight

import (
	"fmt"
	"path"
	"strings"
	"time"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
)

const (
	// systemdMinimum is the version in RHEL 8, the first with SystemCallFilter=@system-service.
	systemdMinimum = 239
	// DataMinimum is the free space in bytes that a new member needs for its log and its first
	// data.
	DataMinimum     = diagnosis.LowSpace
	programsMinimum = diagnosis.LowSystemSpace
)

// Warnings reports what does not prevent the operation.
func Warnings(h *engine.Host) {
	if f, isSlow := diagnosis.SlowFsync(h.Name, h.Want.Member.DataDir, h.Facts.Sync, ""); isSlow {
		h.Warn(f.What + "; " + f.Remedy)
	}
	for _, failed := range h.Facts.Failed {
		h.Warn(fmt.Sprintf("%s cannot be read: %v", failed.Check, failed.Err))
	}
	if h.Facts.SocketsUnknown && h.Facts.Failure(actual.CheckSockets) == nil {
		h.Warn("the command ss is missing (package iproute2), so muster cannot check that the ports are free")
	}
}

// Privilege refuses a login user who cannot become root.
func Privilege(e *Exam) error {
	if p := e.Remote.Privilege(); p.Problem != "" {
		e.Problem(fmt.Sprintf("%s cannot become root without a password (%s)", p.User, p.Problem),
			fmt.Sprintf("give muster the right password of sudo, on a terminal or by a program in MUSTER_SUDO_ASKPASS; or allow it: echo '%s ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/muster, or log in as root", p.User))
	}
	return nil
}

// Machine checks that the host can run a member.
func Machine(e *Exam) error {
	f := e.Facts
	if f.Kernel != "Linux" || f.Architecture() == "" {
		e.Problem(fmt.Sprintf("%s on %s is not supported", f.Kernel, f.Machine), "use Linux on amd64 (x86_64) or arm64 (aarch64)")
	}
	switch {
	case f.Systemd == 0:
		e.Problem("systemd does not run on this host", fmt.Sprintf("muster needs systemd %d or newer, as in RHEL 8, Debian 10 and later", systemdMinimum))
		return nil // its commands are missing with it
	case f.Systemd < systemdMinimum:
		e.Problem(fmt.Sprintf("systemd is version %d", f.Systemd), fmt.Sprintf("upgrade it to version %d or newer", systemdMinimum))
	}
	if len(f.MissingTools) > 0 {
		packages := "coreutils, grep, gzip, util-linux, passwd, systemd"
		if e.Unit().IsPod() {
			packages += ", procps, containerd, or podman with CRI-O"
		}
		e.Problem("commands are missing: "+strings.Join(f.MissingTools, ", "), "install them (packages "+packages+")")
	}
	listedOnce(e)
	forwarding(e)
	directories(e)
	outlastsReboot(e)
	movedPrograms(e)
	return nil
}

// Kubelet checks that the kubelet runs where it is to run the member.
func Kubelet(e *Exam) error {
	if e.Unit().IsPod() && !e.Facts.Kubelet {
		e.coded(diagnosis.KubeletStopped, "the kubelet is not running, and in the stacked topology it runs the member",
			fmt.Sprintf("start it with staticPodPath: %s (systemctl start kubelet), which works without an API server; for a new node, muster kubeadm init or muster kubeadm join %s prints the commands; init needs --restore for a lost control plane", path.Dir(e.Unit().Manifest), e.Name))
	}
	return nil
}

// containerRuntime spares a host whose member runs: a person has given its runtime the image.
func containerRuntime(e *Exam) {
	if socket := e.Facts.UnusableRuntime; socket != "" && e.Facts.Record.ClusterID == "" {
		e.Problem("muster cannot give its image to the runtime of the kubelet: no containerd or CRI-O answers at "+socket,
			"start that runtime if it is one of the two; otherwise give the kubelet one of them, or use topology: external")
	}
}

// Pod checks what a static pod needs, and refuses to replace an etcd that muster did not
// install.
func Pod(e *Exam) error {
	if !e.Unit().IsPod() {
		return nil
	}
	_ = Kubelet(e)
	containerRuntime(e)
	_, theirs := e.Facts.Files[e.Unit().Manifest]
	if theirs && !e.Facts.Unit.Loaded {
		fix := "run muster adopt to take it over"
		if len(e.run.Only(func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })) > 0 {
			fix = fmt.Sprintf("if kubeadm join has started it, run kubeadm reset on this host, muster apply without the host in the inventory, and then with it the commands of muster kubeadm join %s", e.Name)
		}
		e.Problem(fmt.Sprintf("the kubelet runs an etcd that muster did not install, from %s", e.Unit().Manifest), fix)
		return nil
	}
	ca := path.Join(desired.PKIDir(e.run.Cluster), "ca.crt")
	have, exists := e.Facts.Files[ca]
	if !exists {
		return nil
	}
	ours, err := e.store.Ours([]byte(have.Text))
	if err == nil && !ours && e.Facts.Record == (actual.Record{}) {
		e.Problem(fmt.Sprintf("%s is a different CA than the one in %s, for example one created by kubeadm init phase certs", ca, e.run.Cluster.PKI.Dir),
			fmt.Sprintf("remove %s if nothing uses it, or copy its ca.crt and ca.key to %s before the first apply", path.Dir(ca), e.run.Cluster.PKI.Dir))
	}
	return err
}

// Space checks the free disk space.
func Space(e *Exam) error {
	for _, need := range []struct {
		name, path string
		bytes      int64
		fulfilled  bool
	}{
		{"data", e.Want.Member.DataDir, DataMinimum - e.Facts.WorkingBytes, e.Facts.Data == actual.DataFilled},
		{"programs", e.Want.Programs.Dir, programsMinimum, hasPrograms(e.Host) || e.Facts.Restrictions.Programs.ReadOnly},
		{"uploads", "/var/tmp", programsMinimum, hasPrograms(e.Host)},
	} {
		free, known := e.Facts.Free[need.name]
		if f, lacks := diagnosis.LacksSpace(e.Name, need.path, free, need.bytes); known && lacks && !need.fulfilled {
			e.Found(f)
		}
	}
	return nil
}

// hasPrograms reports whether programs are installed. Replacing them may need space, too, but
// a second run without changes must not be refused.
func hasPrograms(h *engine.Host) bool {
	for _, b := range h.Want.Binaries {
		if h.Facts.Files[b.Path].SHA256 == "" {
			return false
		}
	}
	return true
}

// Clock checks that the host's clock agrees with those of the other hosts, and roughly with the workstation's.
func Clock(e *Exam) error {
	own := diagnosis.Facts{Clock: diagnosis.ClockOf(e.Facts.ClockOffset, e.Facts.ClockError)}
	first := collector.FirstToExpire(e.Facts)
	own.CertificatesBegin, own.CertificatesExpire = first.Begin, first.End
	all := []diagnosis.HostClock{own.Clock}
	for _, h := range e.run.Only(func(h *engine.Host) bool { return h != e.Host && h.Facts.Kernel != "" }) {
		all = append(all, diagnosis.ClockOf(h.Facts.ClockOffset, h.Facts.ClockError))
	}
	if f, isWrong := diagnosis.WrongClock(e.Name, own, all, time.Now()); isWrong && f.Refuses {
		f.Where = e.Name // an operation leaves out hosts by their problems
		e.Found(f)
	}
	return nil
}
