package diagnosis

// Reason names a kind of refusal. Scripts depend on the values; docs/runbook.md lists them.
type Reason string

// The reasons for a refusal.
const (
	QuorumAtRisk      Reason = "quorum-at-risk"
	QuorumExists      Reason = "quorum-exists"
	NoWayBack         Reason = "member-would-not-return"
	InventoryOutdated Reason = "inventory-outdated"
	EvidenceMissing   Reason = "evidence-missing"
	DataInUse         Reason = "data-in-use"
	RightsMissing     Reason = "rights-missing"
	LastAPIServer     Reason = "last-apiserver"
	APIServerCutOff   Reason = "apiserver-cut-off"
	APIServerLockOut  Reason = "apiserver-lock-out"
	APIServerUnknown  Reason = "apiserver-unknown"
	FilesInUse        Reason = "files-in-use"
	ClientLockOut     Reason = "client-lock-out"
	OnlyCopy          Reason = "only-copy"
	NewerData         Reason = "newer-data"
	OriginalUnknown   Reason = "original-unknown"
	ServerChanges     Reason = "server-changes"
	WritesNotBlocked  Reason = "writes-not-blocked"
	BackupsDeleted    Reason = "backups-deleted"
	NameRemoved       Reason = "certificate-name-removed"
	CARemoved         Reason = "ca-removed"
	MetricsLockOut    Reason = "metrics-lock-out"
)

// Harm is the price of a refused step, if the operator may decide to pay it.
type Harm string

const (
	// Pause is an interruption that the layout makes unavoidable.
	Pause Harm = "pause"
	// Outage is one that can be avoided, or a client that is locked out.
	Outage Harm = "outage"
	// Loss is that of acknowledged writes.
	Loss Harm = "lost-writes"
)

// Refusal is the error of an operation that must not run.
type Refusal struct {
	Reason     Reason
	Cause, Fix string
	// Harm is empty if no flag lets the step run.
	Harm Harm
	// Inherent is set for the harm that a command is for, and cannot avoid. Every other one is accepted by its Reason.
	Inherent bool
	// Err is the error of the reading that caused the refusal, or nil.
	Err error
}

func refuse(reason Reason, cause, fix string) *Refusal {
	return &Refusal{Reason: reason, Cause: cause, Fix: fix}
}

func foresee(harm Harm, reason Reason, cause, fix string) *Refusal {
	return &Refusal{Harm: harm, Reason: reason, Cause: cause, Fix: fix}
}

func inherent(r *Refusal) *Refusal {
	r.Inherent = true
	return r
}

// Flag returns the flag that accepts the harm, with its value.
func (r *Refusal) Flag(cluster string) string {
	switch {
	case r.Harm == Pause:
		return "--yes"
	case !r.Inherent:
		return "--accept-risk " + string(r.Reason)
	case r.Harm == Outage:
		return "--yes-outage " + cluster
	}
	return "--yes-lose-writes " + cluster
}

// WithFlag returns the refusal with the flag that accepts its harm, after the safe way.
func (r *Refusal) WithFlag(cluster string) *Refusal {
	complete := *r
	complete.Fix += "; to accept the " + map[Harm]string{Pause: "pause", Outage: "outage", Loss: "loss"}[r.Harm] + ", pass " + r.Flag(cluster)
	return &complete
}

func (r *Refusal) Error() string { return r.Cause }

func (r *Refusal) Unwrap() error { return r.Err }

// Hint says what to do about it.
func (r *Refusal) Hint() string { return r.Fix }

// RefusalCode is the field "code" in the JSON form of the error.
func (r *Refusal) RefusalCode() string { return string(r.Reason) }
