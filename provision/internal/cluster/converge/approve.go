package converge

import (
	"context"
	"fmt"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/planning"
	"muster/provision/plan"
)

// Approval holds the plan of a run, and keeps the run to the plan that the operator has approved.
type Approval struct {
	*engine.Run
	risks *Risks

	// Plan is what is to be done, once that is known.
	Plan *plan.Plan

	approved *plan.Plan
}

// ChangedError is a plan that is not the one that was approved.
type ChangedError struct{ difference string }

func (e *ChangedError) Error() string {
	return "the hosts changed since the plan was shown: " + e.difference + "; nothing was changed"
}

// Hint says what to do about it.
func (e *ChangedError) Hint() string {
	return "check the new plan with muster plan, then run muster apply again"
}

// UnplannedError is a change of the members that the plan did not list, because no member
// could be asked when it was made.
type UnplannedError struct{ Move planning.Move }

func (e *UnplannedError) Error() string {
	if e.Move.Action == plan.Remove {
		return fmt.Sprintf("%s (%x at %s) is a member of the cluster but not in the inventory, and the plan did not list its removal; it was not removed", e.Move.Name, e.Move.ID, e.Move.PeerURL)
	}
	return fmt.Sprintf("the plan did not list the change \"%s member %s\"; it was not made", e.Move.Action, e.Move.Name)
}

// Hint says what to do about it.
func (e *UnplannedError) Hint() string {
	if e.Move.Action == plan.Remove {
		return "add its host to the inventory to keep it, or run muster apply again to review its removal"
	}
	return "run muster apply again to review it"
}

// Approve shows the plan and continues only if it is accepted. An empty plan needs no approval.
func (s *Approval) Approve(ask func(context.Context, *plan.Plan) (bool, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		s.approved = s.Plan
		if s.Plan.Empty() {
			return nil
		}
		ok, err := ask(ctx, s.Plan)
		if err != nil {
			return engine.Local(err)
		}
		if !ok {
			return engine.ErrDeclined
		}
		return s.risks.PermitPlan(ctx)
	}
}

// CheckApproved makes sure that the plan is the approved one: approved in this run, or earlier by its
// fingerprint.
func (s *Approval) CheckApproved(fingerprint string) func(context.Context) error {
	return func(context.Context) error {
		if s.approved != nil {
			if difference := plan.Difference(s.approved, s.Plan); difference != "" {
				return engine.Local(&ChangedError{difference})
			}
		}
		if now := s.Plan.Fingerprint(); fingerprint != "" && now != fingerprint {
			if s.Plan.Empty() { // as when a job is repeated
				now = "empty, so nothing is left to do"
			}
			return engine.Local(&ChangedError{fmt.Sprintf("the plan %s was approved, but the current plan is %s", fingerprint, now)})
		}
		return nil
	}
}

// allow refuses a change of the members that the plan does not list.
func (s *Approval) allow(move planning.Move) error {
	if s.Plan == nil || planning.Lists(s.Plan, move) {
		return nil
	}
	return &UnplannedError{move}
}
