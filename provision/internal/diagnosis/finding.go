package diagnosis

import "slices"

// Finding is one thing that is wrong, with its cause and its fix.
type Finding struct {
	// Where is a host, "HOST -> HOST", or Cluster.
	Where string
	// What is the cause, and Remedy the fix in words.
	What, Remedy string
	Code         Code
	// Next is the command to run; Needs is what a person must provide before it.
	Next  Command
	Needs Need
	// Warning is set if the cluster is healthy all the same.
	Warning bool
	// Blocks is set if apply and replace cannot help and must not try.
	Blocks bool
	// Rebuilds is set if the fix is a result of Rebuild, which needs the data directories and the backups.
	Rebuilds bool
}

// Cluster is the place of a finding that is not about one host.
const Cluster = "cluster"

// Code names a kind of finding. Scripts depend on the values; docs/runbook.md lists them.
type Code string

// The kinds of findings.
const (
	NotInstalled        Code = "not-installed"
	HostUnreachable     Code = "host-unreachable"
	ClockDiffers        Code = "clock-differs"
	Interrupted         Code = "interrupted"
	PKIMissing          Code = "pki-missing"
	PKIOutdated         Code = "pki-outdated"
	CertificatesExpired Code = "certificates-expired"
	DiskUnmounted       Code = "disk-unmounted"
	DiskFull            Code = "disk-full"
	MemberEmptied       Code = "member-emptied"
	MemberDamaged       Code = "member-damaged"
	MemberForeign       Code = "member-foreign"
	MemberStopped       Code = "member-stopped"
	MemberFailing       Code = "member-failing"
	MajorityLost        Code = "majority-lost"
	DataLost            Code = "data-lost"
	HistoryDiffers      Code = "history-differs"
	SetBack             Code = "set-back"
	RestoredByHand      Code = "restored-by-hand"
	DataDiffers         Code = "data-differs"
	NotCompared         Code = "not-compared"
	AddressChanged      Code = "address-changed"
	PortClosed          Code = "port-closed"
	MembersDiffer       Code = "members-differ"
	NoSpace             Code = "no-space"
	QuotaAlmostFull     Code = "quota-almost-full"
	GrowthLimited       Code = "growth-limited"
	LeftRunning         Code = "left-behind"
	BackupBroken        Code = "backup-broken"
	OtherCluster        Code = "other-cluster"
	IsCopy              Code = "copy"
	DataDirChanged      Code = "data-dir-changed"
	CAKeyMissing        Code = "ca-key-missing"
	CertificateWrong    Code = "certificate-wrong"
	NotRead             Code = "not-read"
	WritesBlocked       Code = "writes-blocked"
	SlowDisk            Code = "slow-disk"
	DiskHangs           Code = "disk-hangs"
	MemberLags          Code = "member-lags"
	MemberRestarted     Code = "member-restarted"
	FrequentElections   Code = "frequent-elections"
	SettingsDiffer      Code = "settings-differ"
	CertificatesExpire  Code = "certificates-expire"
	APIServerLockedOut  Code = "apiserver-locked-out"
	APIServerOutdated   Code = "apiserver-outdated"
	APIServerNotReady   Code = "apiserver-not-ready"
)

// The kinds of findings that only doctor looks for.
const (
	HostUnfit           Code = "host-unfit"
	HostLocked          Code = "host-locked"
	InstallationDiffers Code = "installation-differs"
	NoRenewal           Code = "no-renewal"
	NoRemoteBackup      Code = "no-remote-backup"
	BackupNotShared     Code = "backup-not-shared"
	CAKeyCopy           Code = "ca-key-copy"
	NoAlerts            Code = "no-alerts"
	NoGrowthLimit       Code = "no-growth-limit"
	OldInstaller        Code = "old-installer"
	SnapshotMissing     Code = "snapshot-missing"
	SnapshotOld         Code = "snapshot-old"
	ShortTimeouts       Code = "short-timeouts"
	NotChecked          Code = "not-checked"
	PacketsLost         Code = "packets-lost"
	SlowNetwork         Code = "slow-network"
)

// Need is what only a person can provide. Scripts depend on the values.
type Need string

// What a person may have to provide.
const (
	Machine     Need = "machine"
	Inventory   Need = "inventory"
	PKI         Need = "pki"
	Disk        Need = "disk"
	DiskSpace   Need = "disk-space"
	Quota       Need = "quota"
	Network     Need = "network"
	Clock       Need = "clock"
	BackupStore Need = "backup-store"
	Snapshot    Need = "snapshot"
	Shutdown    Need = "shutdown"
	Choice      Need = "choice"
	Inspection  Need = "inspection"
)

// Findings are in the order in which to act on them.
type Findings []Finding

// With returns the findings of some kinds.
func (all Findings) With(codes ...Code) Findings {
	return slices.DeleteFunc(slices.Clone(all), func(f Finding) bool { return !slices.Contains(codes, f.Code) })
}

// First returns the first finding that makes the cluster unhealthy.
func (all Findings) First() (Finding, bool) {
	return all.first(func(f Finding) bool { return !f.Warning })
}

// Blocking returns the first finding that keeps apply and replace from working.
func (all Findings) Blocking() (Finding, bool) {
	return all.first(func(f Finding) bool { return f.Blocks })
}

// Rebuild returns the finding whose fix is a recovery or a restore.
func (all Findings) Rebuild() (Finding, bool) {
	return all.first(func(f Finding) bool { return f.Rebuilds })
}

// About returns the first finding about a host.
func (all Findings) About(host string) (Finding, bool) {
	return all.first(func(f Finding) bool { return f.Where == host })
}

// Lost returns the finding that the member of a host cannot run with the data that it has.
func (all Findings) Lost(host string) (Finding, bool) {
	return all.With(MemberEmptied, MemberDamaged, MemberForeign).About(host)
}

func (all Findings) first(is func(Finding) bool) (Finding, bool) {
	if at := slices.IndexFunc(all, is); at >= 0 {
		return all[at], true
	}
	return Finding{}, false
}
