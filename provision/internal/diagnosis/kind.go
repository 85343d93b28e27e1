package diagnosis

import (
	"slices"
	"sync"
	"time"
)

// The limits that the findings share with the checks before an operation.
const (
	// LowSpace is the free space that a new member needs; with less the disk of a member is almost full.
	LowSpace = 512 << 20
	// LowSystemSpace is room for the programs twice: the new ones are beside the old ones until they are complete.
	LowSystemSpace = 256 << 20
	// SyncTarget is the time of a write with fsync that etcd's hardware guide asks for, at the 99th percentile.
	SyncTarget = 10 * time.Millisecond
)

// Kind is what all findings with one code have in common.
type Kind struct {
	Code Code
	// Only is the command that reports it in place of status; empty if status does.
	Only    Verb
	Effects Effect
	// Alerts are those of Prometheus that can have this cause.
	Alerts []string
	// Cause, Warning and Fix are its row in docs/findings.md. Warning says when it is only that; empty for never.
	Cause, Warning, Fix string
}

// Effect is a consequence of a finding for the commands. They ask for an effect, and list no codes.
type Effect uint

const (
	// Degrades makes a member that serves count as degraded.
	Degrades Effect = 1 << iota
	// NoRestart is a member that a reboot of its host would end for good.
	NoRestart
	// LeavesOut is a member that no new file and no restart can help, so apply goes on without it.
	LeavesOut
	// Overrides is a file of another author that can keep the changes of apply from taking effect.
	Overrides
	// LostMember is a member that cannot run with the data that it has.
	LostMember
	// Healed is a member that heal replaces.
	Healed
	// LostQuorum is a cluster in which no member can be replaced.
	LostQuorum
	// LostWrites is a cluster that lacks acknowledged writes.
	LostWrites
	// DoubtsHistory keeps an operation from calling members verified that it has started.
	DoubtsHistory
	// KeepsLedger keeps the older state in the ledger, because the finding depends on it.
	KeepsLedger
	// WrongHosts stops every operation if the finding blocks: the inventory does not describe the cluster.
	WrongHosts
	// WrongData also stops doctor then: each further fix would be for other hosts or other data.
	WrongData
	// Existed keeps apply from creating an empty cluster on hosts without data.
	Existed
	// MayHaveExisted keeps status from taking a missing certificate directory for that of a new cluster.
	MayHaveExisted
	// StopsSigning concerns the certificates of all hosts, so leaving out a host does not help.
	StopsSigning
	// CoversCertificates makes findings about single certificates redundant.
	CoversCertificates
	// Unexplained is a member that may not serve, for no known cause.
	Unexplained
	// NotForDoctor is no problem for doctor, which also runs before the installation and on copies.
	NotForDoctor
	// ShowsChanges is a warning for which status lists what has changed on the machine, as it does for each problem.
	ShowsChanges
	// Ignorable is a warning that ignoreWarnings in the inventory turns off, and that does not fail doctor.
	Ignorable
	// PassesDoctor is a warning that does not fail doctor, and that cannot be turned off.
	PassesDoctor
	// FailsJob is a warning that makes a renewal with --quiet exit with 1, as every problem does.
	FailsJob
)

// Kinds returns all kinds of findings, by rank.
func Kinds() (all []Kind) {
	for _, r := range rules() {
		all = append(all, r.kinds...)
	}
	return all
}

var rules = sync.OnceValue(func() (all []*rule) {
	for rank, r := range table() {
		r.rank = rank
		all = append(all, &r)
	}
	return all
})

var effects = sync.OnceValue(func() map[Code]Effect {
	all := map[Code]Effect{}
	for _, k := range Kinds() {
		all[k.Code] = k.Effects
	}
	return all
})

// Has reports whether the findings with the code have one of some effects.
func (c Code) Has(e Effect) bool { return effects()[c]&e != 0 }

// Having returns the findings with one of some effects.
func (all Findings) Having(e Effect) Findings {
	return slices.DeleteFunc(slices.Clone(all), func(f Finding) bool { return !f.Code.Has(e) })
}

// alwaysWarning is Kind.Warning for a finding that is never a problem.
const alwaysWarning = "yes"

// IsWarning reports whether every finding with the code is only a warning.
func (c Code) IsWarning() bool {
	return slices.ContainsFunc(Kinds(), func(k Kind) bool { return k.Code == c && k.Warning == alwaysWarning })
}
