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
	// Err is the error of the reading that caused the refusal, or nil.
	Err error
}

func refuse(reason Reason, cause, fix string) *Refusal {
	return &Refusal{Reason: reason, Cause: cause, Fix: fix}
}

func foresee(harm Harm, reason Reason, cause, fix string) *Refusal {
	return &Refusal{Harm: harm, Reason: reason, Cause: cause, Fix: fix}
}

// WithFlag returns the refusal with the flag that accepts its harm, after the safe way.
func (r *Refusal) WithFlag(cluster string) *Refusal {
	complete := *r
	switch r.Harm {
	case Pause:
		complete.Fix += "; to accept the pause, pass --yes"
	case Outage:
		complete.Fix += "; to accept the outage, pass --yes-outage " + cluster
	case Loss:
		complete.Fix += "; to accept the loss, pass --yes-lose-writes " + cluster
	}
	return &complete
}

func (r *Refusal) Error() string { return r.Cause }

func (r *Refusal) Unwrap() error { return r.Err }

// Hint says what to do about it.
func (r *Refusal) Hint() string { return r.Fix }

// RefusalCode is the field "code" in the JSON form of the error.
func (r *Refusal) RefusalCode() string { return string(r.Reason) }
