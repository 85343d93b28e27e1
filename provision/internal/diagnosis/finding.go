package diagnosis

import "slices"

// Finding is one thing that is wrong, with its cause and its fix.
type Finding struct {
	// Where is a host, "HOST -> HOST", or Cluster.
	Where string
	// What is the cause, and Remedy the fix in words.
	What, Remedy string
	Code         Code
	// Quote is the end of What, if that is a line of a log.
	Quote string `json:",omitzero"`
	// LogLine is the end of Quote, without its time and source. NoLogin is What in parts, for a host without a login.
	LogLine string  `json:"-"`
	NoLogin NoLogin `json:"-"`
	// Next is the command to run; Needs is what a person must provide before it.
	Next  Command
	Needs Need
	// Warning is set if the cluster is healthy all the same.
	Warning bool
	// Blocks is set if apply and replace cannot help and must not try.
	Blocks bool
	// Rebuilds is set if the fix is a result of Rebuild, which needs the data directories and the backups.
	Rebuilds bool
	// Late is set for a problem because of which the continuous backup lacks the newest writes.
	Late bool `json:",omitzero"`
	// Refuses is set for a warning because of which the commands that change hosts refuse Where.
	Refuses bool `json:",omitzero"`

	// place and failed are for evaluate. failed is set for a finding that consists of a failed reading.
	place  place
	failed *FailedRead
}

// Cluster is the place of a finding that is not about one host.
const Cluster = "cluster"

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
	Password    Need = "password"
	// EarlierFix marks a command that is refused until the findings before it are solved.
	EarlierFix Need = "earlier-fix"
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
	return all.Having(LostMember).About(host)
}

func (all Findings) first(is func(Finding) bool) (Finding, bool) {
	if at := slices.IndexFunc(all, is); at >= 0 {
		return all[at], true
	}
	return Finding{}, false
}

func (all Findings) has(codes ...Code) bool {
	return slices.ContainsFunc(all, func(f Finding) bool { return slices.Contains(codes, f.Code) })
}
