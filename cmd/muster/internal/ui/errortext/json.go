package errortext

import (
	"errors"
	"time"

	"muster/cmd/muster/internal/ui/paste"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// Line is the last line of the JSON output of an operation that failed.
type Line struct {
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind"`
	Cluster string    `json:"cluster,omitempty"` // when there are several
	Error   string    `json:"error"`
	Hint    string    `json:"hint"`
	Details string    `json:"details"`
	// Code names the kind of a refusal.
	Code string `json:"code,omitempty"`
	// Risks are all that the command has, if it has refused them together.
	Risks []plan.Risk `json:"risks,omitempty"`
	// Problems are those of an inventory.
	Problems inventory.Problems `json:"problems,omitempty"`
	// Findings are the problems that were found before any change.
	Findings []provision.Finding `json:"findings,omitempty"`
}

// NewLine returns the JSON form of an error. cluster is empty unless there are several.
func NewLine(advice paste.Completer, cluster string, err error) Line {
	line := Line{Time: time.Now(), Kind: "error", Cluster: cluster}
	line.Error, line.Hint = HintsIn(advice, err.Error()), advice.Complete(hint.Of(err))
	if f, ok := errors.AsType[*provision.Failure](err); ok {
		line.Details = f.Details()
	}
	var refusal interface{ RefusalCode() string }
	if errors.As(err, &refusal) {
		line.Code = refusal.RefusalCode()
	}
	var risky interface{ RefusedRisks() []plan.Risk }
	if errors.As(err, &risky) {
		line.Risks = risky.RefusedRisks()
	}
	if refused := new(provision.PreflightError); errors.As(err, &refused) {
		for _, p := range refused.Problems {
			line.Findings = append(line.Findings, provision.Finding{Where: p.Host, Code: p.Code, What: p.Text, Remedy: advice.Complete(p.Hint)})
		}
	}
	if errors.As(err, &line.Problems) {
		line.Error = "the inventory is invalid: " + line.Problems.Count()
	}
	return line
}
