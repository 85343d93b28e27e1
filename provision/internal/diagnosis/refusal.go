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
)

// Refusal is the error of an operation that must not run.
type Refusal struct {
	Reason     Reason
	Cause, Fix string
	// Pause reports that Kubernetes would come back by itself after the step, so the operator may accept it.
	Pause bool
	// Err is the error of the reading that caused the refusal, or nil.
	Err error
}

func refuse(reason Reason, cause, fix string) *Refusal {
	return &Refusal{Reason: reason, Cause: cause, Fix: fix}
}

func (r *Refusal) Error() string { return r.Cause }

func (r *Refusal) Unwrap() error { return r.Err }

// Hint says what to do about it.
func (r *Refusal) Hint() string { return r.Fix }

// RefusalCode is the field "code" in the JSON form of the error.
func (r *Refusal) RefusalCode() string { return string(r.Reason) }
