package diagnosis

import (
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/catalog"
)

// Host is what is known of one host of the inventory, and of its member.
type Host struct {
	Name, DataDir, PeerURL, ClientURL string

	// Facts has failed if the host could not be examined. Its member may still have answered on another route.
	Facts Reading[Facts] `json:",omitzero" check:"the state of the host"`
	// FailedChecks are the parts of Facts that are unknown, by topic. No rule concludes anything from their zero values.
	FailedChecks map[string]Reading[bool] `json:",omitzero"`
	// Clone is the client URL at which the member of this host runs on another machine.
	Clone Reading[string] `json:",omitzero" check:"the member at the address in the unit"`
	// Member is absent if no process listens. Untrusted reports that a certificate is why it is not present.
	Member    Reading[Answer] `json:",omitzero" check:"the status of the member"`
	Untrusted bool            `json:",omitzero"`
	// OwnRoute has failed if the member listens, and its own host cannot connect to it.
	OwnRoute  Reading[bool]             `json:",omitzero" check:"the client port from the member's own host"`
	Metrics   Reading[Metrics]          `json:",omitzero" check:"the metrics of the member"`
	History   Reading[report.History]   `json:",omitzero" check:"the history of the member"`
	Condition Reading[report.Condition] `json:",omitzero" check:"the fsync times of the member"`
	// Ready is asked of a member that has not answered at its client port.
	Ready    Reading[bool]     `json:",omitzero" check:"the readiness of the member"`
	Contents Reading[Contents] `json:",omitzero" check:"the revision of the member"`
	// Receiving is asked of a member that does not serve.
	Receiving Reading[bool] `json:",omitzero" check:"whether the member is receiving its data"`
	// Hash is that of the keys, at the same revision on all members.
	Hash        Reading[string]          `json:",omitzero" check:"the hash of the keys"`
	Log         Reading[Log]             `json:",omitzero" check:"the log of the member"`
	Settings    Reading[Settings]        `json:",omitzero" check:"the settings in effect"`
	Environment Reading[HostEnvironment] `json:",omitzero" check:"the disks and the manifests of the host"`
	// StartCheck has the errors of musterd's check of its start. It is absent for a server without that check.
	StartCheck Reading[[]string] `json:",omitzero" check:"whether the member would start"`
	// DependencyError is the last error of a unit that the member depends on.
	DependencyError Reading[Quote] `json:",omitzero" check:"the logs of what the member needs"`
	// ClosedPaths lead to the peer ports that listen, but cannot be reached from this host.
	ClosedPaths Reading[[]Path] `json:",omitzero" check:"the connections to the peer ports"`
	// Links lead to the other members. They are measured only if the connections of this one hint at packet loss.
	Links Reading[[]Link] `json:",omitzero" check:"the packet loss between the members"`
	// SnapshotLog is the command that shows why the last scheduled snapshot has failed. It is absent if none has.
	SnapshotLog  Reading[string]      `json:",omitzero" check:"the result of the last scheduled snapshot"`
	UploadStatus Reading[report.Sent] `json:",omitzero" check:"the result of the last upload of a snapshot"`
	// Scheduled are listed before the member is read, if a finding depends on them. A later snapshot would make the
	// member seem rolled back, so LaterScheduled only completes the list of backups, which names its failure.
	Scheduled      Reading[[]catalog.Entry] `json:",omitzero" check:"the scheduled snapshots"`
	LaterScheduled Reading[[]catalog.Entry] `json:",omitzero" check:"-"`
	BackupDir      Reading[BackupDir]       `json:",omitzero" check:"the directory of the continuous backup"`
	Data           Reading[Data]            `json:",omitzero" check:"the data directory"`
	// DivergentKeys is read if the member serves another cluster. It only completes the text of a finding.
	DivergentKeys Reading[DivergentKeys] `json:",omitzero" check:"-"`
}

// Facts is what a host has said about itself.
type Facts struct {
	// ReadOnlyRoot is about the file system of /etc.
	ReadOnlyRoot bool `json:",omitzero"`
	// Unprivileged says that muster cannot see the files of the host.
	Unprivileged bool
	Clock        HostClock `json:",omitzero"`
	// Unfit are the problems for which apply would refuse the host.
	Unfit        Findings     `json:",omitzero"`
	Installation Installation `json:",omitzero"`

	// Unit is what people call the unit or the pod, UnitState its state in words, and Properties that state as systemctl shows it.
	Unit, UnitState, Properties string
	// Start, Restart and Stop are shell commands, or empty. Restart is for a member that hangs. Stop also keeps systemd
	// or the kubelet from starting it again.
	Start, Restart, Stop string `json:",omitzero"`
	// Started reports that the unit is not stopped, and Running that the member has a process.
	Installed, Started, Running bool
	// Restarts counts the starts by systemd or the kubelet.
	Restarts int
	// OtherEtcd reports that an etcd of another installer has the place of the member.
	OtherEtcd bool
	// ConflictingUnits would start one at the next boot.
	ConflictingUnits []ConflictingUnit `json:",omitzero"`
	// ImageMissing reports that the container runtime does not list the image of the pod.
	ImageMissing bool
	// NeedsReload reports that systemd still uses an earlier version of the unit.
	NeedsReload bool
	// InstalledPeerURL is the one in the unit. LostAddress is that of the member, if no interface has it.
	InstalledPeerURL string
	LostAddress      string `json:",omitzero"`

	// ClusterID, MemberID and CA are from the record of the host. Joined is when the IDs were recorded; zero for older releases.
	ClusterID, MemberID, CA string
	Joined                  time.Time
	// Replaces are the IDs of the clusters that its cluster has replaced, at the time Restored.
	Replaces []string
	Restored time.Time
	Mismatch *Mismatch
	// Interrupted is the command that is in the middle of its switch on this host.
	Interrupted Command
	Unfinished  Unfinished `json:",omitzero"`

	// CertificatesBegin and CertificatesExpire are the dates of the certificate of the host that expires first.
	// CAExpires is the end of the last CA that it trusts.
	CertificatesBegin, CertificatesExpire, CAExpires time.Time
	// Distrusts reports that the host lacks the CA of the workstation's client certificate.
	Distrusts bool
	// FormerCA reports that it has a CA instead which this workstation has replaced.
	FormerCA bool

	HasData bool
	// NewDataDir is that of the inventory, while the data is still in Host.DataDir.
	NewDataDir string
	// GuardRefuses reports that the file is missing without which the member does not start.
	GuardRefuses bool
	Guard        Guard `json:",omitzero"`
	// MemberFile is the content of member.json in the data directory.
	MemberFile string
	// MissingMount is where the disk of the data should be mounted, if it is not.
	MissingMount    string
	Free, DiskBytes int64 // of the disk of the data; DiskBytes is 0 if they are unknown
}

// Log is what a host tells of the ends of its member.
type Log struct {
	// Lines are the last ones of a member that does not serve, oldest first.
	Lines []string `json:",omitzero"`
	// MissingProgram is the program of the unit, if it does not exist.
	MissingProgram string `json:",omitzero"`
	// Crash is the reason for a recent restart of a member that serves.
	Crash string `json:",omitzero"`
	// Starting reports a process that has just begun, and has not crashed before.
	Starting bool `json:",omitzero"`
	Run      Run  `json:",omitzero"`
}

// Data is what musterd has found in a data directory. It is zero for an empty one.
type Data struct {
	Found *report.Data `json:",omitzero"`
	// Unusable says why musterd cannot open it.
	Unusable string `json:",omitzero"`
}

// Inspected returns what musterd has found in the data directory; nil if that was not read, is empty, or cannot be opened.
func (h *Host) Inspected() *report.Data {
	if data, ok := h.Data.Get(); ok {
		return data.Found
	}
	return nil
}

// IsUnreachable reports whether the host could not be examined.
func (h *Host) IsUnreachable() bool { return !h.Facts.Present() }

// Starting reports a member whose process is known to have just begun.
func (h *Host) Starting() bool { return h.Log.Is(func(l Log) bool { return l.Starting }) }

// lastRun returns the zero Run, which shows no failure, unless the log was read.
func (h *Host) lastRun() Run {
	if log, ok := h.Log.Get(); ok {
		return log.Run
	}
	return Run{}
}

// OtherDataDir returns the directory with data that a person has given to the member, if there is known to be one.
func (h *Host) OtherDataDir() string {
	if settings, ok := h.Settings.Get(); ok {
		return settings.DataDir
	}
	return ""
}

// Settings compares the settings in effect with the inventory.
type Settings struct {
	// Differences are texts such as "--heartbeat-interval is 50, not 100".
	Differences []string
	// DropIn is the file of systemd that causes them. Defeats reports that apply cannot take effect with it.
	DropIn  string
	Defeats bool
	// Stale reports a process with other flags than a restart would give it.
	Stale bool `json:",omitzero"`
	// Edited reports that apply would write other flags, also those that Differences leaves out.
	Edited bool `json:",omitzero"`
	// DataDir is another directory with data, which DataDirFile gives to the member.
	DataDir, DataDirFile string `json:",omitzero"`
	// Restart is that setting of systemd, and RestartFile the last drop-in that has it.
	Restart, RestartFile string `json:",omitzero"`
}

// Mismatch says why a host is not the member that the inventory describes, and what to do.
type Mismatch struct {
	Text, Hint string
	// Copy reports a clone of the machine of another member.
	Copy bool `json:",omitzero"`
}

// recordedCluster returns the ID in the record of the host; empty if it has none, or that is unknown.
func (h *Host) recordedCluster() string {
	if facts, ok := h.Facts.Get(); ok {
		return facts.ClusterID
	}
	return ""
}
