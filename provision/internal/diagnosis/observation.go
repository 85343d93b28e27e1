package diagnosis

import (
	"time"

	"muster/kvserver/report"
	"muster/pki"
	"muster/provision/archive"
	"muster/provision/internal/catalog"
)

// Observation is what was seen of a cluster at one time. IDs are hexadecimal.
type Observation struct {
	Now            time.Time
	Hosts          []Host
	Workstation    Workstation
	APIServers     []APIServer
	KubernetesKeys []KubernetesKeys
	// StaticPods are those beside the kube-apiservers that are refused, or have several manifests.
	StaticPods    []StaticPod    `json:",omitzero"`
	KubeEndpoints []KubeEndpoint `json:",omitzero"`
	// Use is read with the kube-apiservers. Partial reports that Kubernetes works without this cluster.
	Use     Reading[StoreUse]
	Partial bool
	// Kubernetes is zero for such a cluster.
	Kubernetes HeldKubernetes `json:",omitzero"`
	// Stacked reports members on the nodes of the control plane.
	Stacked bool
	// Dependents are read only before a harmful step.
	Dependents Dependents
	// Voters are the voting members. Listed reports that a member has named them; otherwise they
	// are the best guess.
	Voters []Voter
	Listed bool
	// Disagreement says how the member lists differ from each other or from the inventory.
	Disagreement string
	// Backup is nil if the inventory has no continuous backup.
	Backup *Backup
	// Snapshots are those on the workstation, and those on the hosts if a finding depends on them.
	Snapshots catalog.Catalog
	// LeftBehind are the members of replaced clusters that still answer.
	LeftBehind []LeftBehind
	// Largest is nil unless the quota is almost full, and the keys could be counted.
	Largest       *Consumer
	CountTimedOut bool `json:",omitzero"`
	// Outsiders are the names of the healthy members on machines that the inventory lacks.
	// OldInventory reports that it was written before one of them joined.
	Outsiders    []string
	OldInventory bool
	// Original is the cluster that still has a quorum, although no host of the inventory is in it.
	Original *Original
	// SparedPlace is the backup place of the inventory, if the cluster is a copy that must not write there.
	SparedPlace string
	// Undecided reports that the data directories and the backups were not read.
	Undecided bool
	// Strangers are the members that do not answer, and that the inventory may lack only because it is old.
	Strangers []Stranger
	// Gaps are the readings that have failed. The fields that they would have set are zero.
	Gaps []Gap
}

// Stranger is a member on a machine that the inventory lacks.
type Stranger struct{ Name, ID string }

// Original is a cluster that runs on other machines.
type Original struct {
	ClusterID string
	Endpoints []string
	// Moves reports that the inventory was that of the cluster, and got new hosts in the place of all members.
	Moves bool `json:",omitzero"`
}

// Mismatch says why a host is not the member that the inventory describes, and what to do.
type Mismatch struct {
	Text, Hint string
	// Copy reports a clone of the machine of another member.
	Copy bool `json:",omitzero"`
}

// Consumer is a resource in a namespace, or a prefix, with the bytes of its keys and values.
type Consumer struct {
	Name                string
	LiveBytes, OldBytes int64
	// StoreOldPercent is the share of old versions in the bytes of all consumers.
	StoreOldPercent int64
	// StoreBytes is the sum of all consumers.
	StoreBytes int64 `json:",omitzero"`
}

// Voter is an entry of the member list. Only Name is certain to be known.
type Voter report.Voter

// LeftBehind is a member of a cluster that a restore or a recovery has replaced.
type LeftBehind struct{ Name, ClientURL, ClusterID string }

// Workstation is what the machine has on which muster runs.
type Workstation struct {
	PKIDir string
	// PKIError says why the certificates cannot be read; the other fields about them are empty then.
	PKIError string
	// Outdated says how the hosts are ahead of the directory, and OutdatedHint what to do.
	Outdated, OutdatedHint string
	// CAs are the fingerprints of the CAs, and CAExpires is when the last one expires.
	CAs           []string
	CAExpires     time.Time
	ClientExpires time.Time
	// CanSign reports that the key of the CA is there. ExternalCA says that a person has to sign.
	CanSign, ExternalCA bool
	// Signer is the CA that signs. KeyElsewhere reports that the inventory expects its key to be missing.
	Signer       Certificate
	KeyElsewhere bool
	// NoSchedule reports that no renewal job has run for RenewalDays, and that the inventory expects none elsewhere.
	NoSchedule bool
	// RenewalAdvice says how to schedule it.
	RenewalAdvice string `json:",omitzero"`
	// Copies are the exported certificates. DeliversTo has the names and addresses of the machines
	// to which muster itself gives that of the kube-apiserver.
	Copies     []pki.Copy `json:",omitzero"`
	DeliversTo []string   `json:",omitzero"`
	// Exposure says who else can read the keys.
	Exposure    pki.Exposure
	ExposedKeys ExposedKeys `json:",omitzero"`
	// NeedsKey reports that apply and replace would have to sign a certificate, and cannot.
	NeedsKey bool

	// ClusterID, Lineage and Revision are what the workstation has last seen of the cluster. Since is
	// when it first saw that history, and Deleted when the operator deleted the last one.
	ClusterID      string
	Lineage        report.Lineage
	Revision       int64
	Since, Deleted time.Time
	// Elsewhere are the endpoints of a later cluster of this name, which the ledger describes instead.
	Elsewhere []string
	// Replaced are the IDs of the clusters that restores have replaced.
	Replaced []string
}

// Host is one host of the inventory.
type Host struct {
	Name, DataDir, PeerURL, ClientURL string
	// Unreachable says why the host could not be examined, and UnreachableHint what to do. All
	// other fields but Member are empty then.
	Unreachable, UnreachableHint string
	NoLogin                      NoLogin `json:"-"`
	// ReadOnlyRoot is about the file system of /etc.
	ReadOnlyRoot bool `json:",omitzero"`
	// Unprivileged says that muster cannot see the files of the host.
	Unprivileged bool
	// ClockOffset is how much the clock certainly differs from that of the workstation.
	ClockOffset time.Duration
	ClockError  time.Duration `json:",omitzero"`
	// Unfit are the problems for which apply would refuse the host.
	Unfit        Findings     `json:",omitzero"`
	Installation Installation `json:",omitzero"`
	Surroundings Surroundings `json:",omitzero"`

	// Unit is what people call the unit or the pod, UnitState its state in words, and Start the
	// shell command that starts it, if there is one.
	Unit, UnitState, Start string
	// Properties is that state as systemctl shows it.
	Properties string
	// Started reports that the unit is not stopped, and Running that the member has a process.
	Installed, Started, Running bool
	// OtherEtcd reports that an etcd of another installer has the place of the member.
	OtherEtcd bool
	// Rivals are the units that would start one at the next boot.
	Rivals []Rival `json:",omitzero"`
	// ImageMissing reports that the container runtime does not list the image of the pod.
	ImageMissing bool
	// NeedsReload reports that systemd still uses an earlier version of the unit.
	NeedsReload bool
	// InstalledPeerURL is the one in the unit.
	InstalledPeerURL string
	// Relocated reports a host without a unit, which the ledger knows at another address.
	Relocated bool
	// Log has the last lines of a member that does not answer, oldest first.
	Log []string

	// ClusterID, MemberID and CA are from the record of the host.
	ClusterID, MemberID, CA string
	// Replaces are the IDs of the clusters that its cluster has replaced, at the time Restored.
	Replaces []string
	Restored time.Time
	Mismatch *Mismatch
	// CloneOf is the client URL at which the member of this host runs on another machine.
	CloneOf string
	// NewDataDir is that of the inventory, while the data is still in DataDir.
	NewDataDir string
	// Interrupted is the command that is in the middle of its switch on this host.
	Interrupted Command
	Unfinished  Unfinished `json:",omitzero"`
	// CertificatesExpire is when the first certificate of the host expires; CAExpires likewise
	// for the last CA that it trusts.
	CertificatesExpire, CAExpires time.Time
	// CertificatesBegin is the start of that first certificate.
	CertificatesBegin time.Time

	// Distrusts reports that the host lacks the CA of the workstation's client certificate.
	Distrusts bool
	// FormerCA reports that it has a CA instead which this workstation has replaced.
	FormerCA bool

	HasData bool
	// GuardRefuses reports that the file is missing without which the member does not start.
	GuardRefuses bool
	Guard        Guard `json:",omitzero"`
	// Data is nil unless the data directory was read. DataError says why that has failed.
	Data      *report.Data
	DataError string
	// MemberFile is the content of member.json in the data directory.
	MemberFile string
	// MissingMount is where the disk of the data should be mounted, if it is not.
	MissingMount    string
	Free, DiskBytes int64 // of the disk of the data; DiskBytes is 0 if they are unknown
	// SnapshotLog is the command that shows why the last scheduled snapshot has failed, if it has.
	SnapshotLog string
	BackupDir   Reading[BackupDir] `json:",omitzero"`
	// Joined is when the IDs were recorded; zero for older releases.
	Joined time.Time
	// Restarts counts the starts by systemd or the kubelet. Crash is the reason of the last one, if that was recent.
	Restarts int
	Crash    string
	// Starting reports a process that has just begun.
	Starting bool `json:",omitzero"`
	Run      Run  `json:",omitzero"`
	// Restart is the shell command that restarts a member which hangs.
	Restart string `json:",omitzero"`
	// Stop is the shell command that stops the member, and keeps systemd or the kubelet from starting it again.
	Stop     string `json:",omitzero"`
	Settings Settings
	// Trial has the errors of musterd's check of its start. It is absent for a server without that check.
	Trial Reading[[]string] `json:",omitzero"`
	// Witness is the last error of a unit that the member depends on.
	Witness Quote `json:",omitzero"`
	// Surplus is read if the member serves another cluster.
	Surplus Reading[Surplus] `json:",omitzero"`
	// LostAddress is that of the member, if no interface has it.
	LostAddress string `json:",omitzero"`

	Member Member
	// Closed are the hosts whose peer port listens but cannot be reached from this one.
	Closed []string
	// Paths say why.
	Paths []Path `json:",omitzero"`
}

// Settings compares the settings in effect with the inventory.
type Settings struct {
	// Differences are texts such as "--heartbeat-interval is 50, not 100".
	Differences []string
	// DropIn is the file of systemd that causes them. Defeats reports that apply cannot take effect with it.
	DropIn  string
	Defeats bool
	// Edited reports that apply would write other flags, also those that Differences leaves out.
	Edited bool `json:",omitzero"`
	// DataDir is another directory with data, which DataDirFile gives to the member.
	DataDir, DataDirFile string `json:",omitzero"`
	// Restart is that setting of systemd, and RestartFile the last drop-in that has it.
	Restart, RestartFile string `json:",omitzero"`
}

// Condition is how well a member works. A figure is zero if it is unknown.
type Condition struct {
	// Sync is the typical time of a recent sync, and Pending the age of the oldest unfinished disk operation.
	Sync, Pending time.Duration
	// Elections is the number of changes of the leader within ElectionWindow.
	Elections int
	// Heard reports that the leader is in contact with the member. Otherwise Silent says since when it is not.
	Heard  bool
	Silent time.Duration
	// Lag is how far the member is behind the leader.
	Lag time.Duration
}

// Member is what the member of a host answers.
type Member struct {
	// Problem says why it does not serve; empty if it does, even with an alarm.
	Problem string
	Serves  bool
	// Complaint has the errors that it reports of itself, such as alarms.
	Complaint string
	// Unknown reports that no reading shows whether it serves. Leaderless reports that it runs without a leader.
	Unknown, Leaderless bool
	// Mute reports that its ports accept connections from its own host, and that none of them answers in time.
	Mute bool `json:",omitzero"`
	// QuorumTime is how long it waits for a majority. It is measured only if it seems to reach SlowQuorum.
	QuorumTime time.Duration `json:",omitzero"`
	// FileSize is set for etcd, whose quota also counts the free pages of its file.
	FileSize int64 `json:",omitzero"`
	// Untrusted reports that a certificate keeps muster from asking it.
	Untrusted bool
	// Denied reports that authentication is on, and refuses muster's user.
	Denied bool `json:",omitzero"`
	// Starved reports that it is slow because it waits for a processor.
	Starved bool `json:",omitzero"`
	// ProcessorWait is how much of Sync such waits can explain.
	ProcessorWait time.Duration `json:",omitzero"`
	Condition
	ID, ClusterID string
	Revision      int64
	InUse, Quota  int64 // bytes; Quota is 0 if it is unknown
	Alarms        []Alarm
	// GrowthLimits describe the resources whose growth it refuses.
	GrowthLimits []string
	// Clients are the certificates that it has seen in handshakes.
	Clients []report.ClientCertificate `json:",omitzero"`

	History string
	// Conflicts are the IDs of the members whose history differs from that of this one.
	Conflicts []string
	Lineage   report.Lineage
	// HistoryError says why the history could not be read from a server that has one.
	HistoryError string
	// Hash is that of the keys, at the same revision on all members. It is empty if the members
	// were not compared; HashError says why that has failed.
	Hash, HashError string
	// Copied reports that its store is, or may be, an unconfirmed copy of that of another member.
	// Undecided reports that it knows of different keys on which no majority agrees.
	Copied, Undecided bool `json:",omitzero"`
	// CheckSkipped says why it has given up the last check of its data.
	CheckSkipped string `json:",omitzero"`
	// Damage is what the member has found when it read its values.
	Damage string `json:",omitzero"`
	// Verified is when it has last read all of them.
	Verified time.Time `json:",omitzero"`
}

// SealID is the member ID in the alarm with which muster blocks writes. It spells muster.
const SealID = 0x6d7573746572

// Alarm is one of etcd's, such as NOSPACE, about a member.
type Alarm struct{ Type, MemberID string }

// Backup is the state of the continuous backup.
type Backup struct {
	// To is its location, and Writer the host of the leader, if that is known.
	To, Writer string `json:",omitzero"`
	// Periodic reports the scheduled snapshots of an etcd. Complete is then the time of the newest one that was
	// sent, and Unsent are the hosts whose last upload has failed.
	Periodic bool     `json:",omitzero"`
	Unsent   []string `json:",omitzero"`
	// ObjectLost is when a leader last found an object missing or changed.
	ObjectLost                  time.Time
	SnapshotFailed, PruneFailed bool
	// PruneError is the cause of the latter, which only the hosts of an etcd tell.
	PruneError string `json:",omitzero"`
	Every      time.Duration
	// Complete and Verified are zero if that has not happened since the members started. Started is
	// when the last of them did.
	Complete, Verified, Started time.Time
	// Unseen is since when a follower misses writes in its directory; zero if none does.
	Unseen time.Time `json:",omitzero"`
	// Failed reports that an attempt to write it has failed since then.
	Failed, Damaged bool
	// Error says why the leader's last attempt has failed, and Hint how to correct that.
	Error, Hint string
	// CheckSkipped names the member that has given up the last verification, and says why.
	CheckSkipped string `json:",omitzero"`
	// Spans are what it can restore, if it was read. The last one can be the remains of a history without a snapshot.
	Spans     []archive.Span
	Encrypted bool
	// ReadError says why the workstation could not list it, if that was tried.
	ReadError string
	// Missing is the number of revisions that the backup has and the cluster has lost.
	Missing int64
	// VerifierUnread reports that Verified may lack the time of the member that verifies.
	VerifierUnread bool `json:",omitzero"`
	// LeaderUnread reports that the metrics of the member that writes the backup are unknown.
	LeaderUnread bool
	// EmptyPlace is the place, if it was read and has no backup.
	EmptyPlace string
}
