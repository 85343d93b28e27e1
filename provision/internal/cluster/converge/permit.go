package converge

import (
	"context"
	"errors"
	"slices"

	"muster/kvserver/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/plan"
)

// Risks collects the harms of a run, and asks the operator about them.
type Risks struct {
	*engine.Run

	// Accept asks the operator about a harm; nil accepts none. See Permit.
	Accept func(context.Context, *diagnosis.Refusal) (bool, error)
	// Review shows the harms that are known before a question; nil shows none. See Announce.
	Review func(known []*diagnosis.Refusal, complete bool, possible []diagnosis.Reason) error

	accepted map[acceptance]bool
	foreseen []*diagnosis.Refusal // the harms of the run
	pauses   []*diagnosis.Refusal // those of a plan that its confirmation accepts
}

// Foresee takes results of diagnosis.Allow. It notes each harm for Announce and Permit, so that the operator sees
// them together, and returns a refusal that nobody can accept.
func (s *Risks) Foresee(judged ...error) error {
	for _, err := range judged {
		if err == nil {
			continue
		}
		for _, one := range hint.Split(err) {
			refusal, ok := errors.AsType[*diagnosis.Refusal](one)
			if !ok || refusal.Harm == "" {
				return engine.Local(one)
			}
			isKnown := func(known *diagnosis.Refusal) bool {
				return known.Reason == refusal.Reason && known.Cause == refusal.Cause
			}
			if !slices.ContainsFunc(s.foreseen, isKnown) {
				s.foreseen = append(s.foreseen, refusal)
			}
		}
	}
	return nil
}

// Risk returns what diagnosis.Allow says to a risk that the operation has found itself.
func Risk(reason diagnosis.Reason, cause string) error {
	return diagnosis.Allow(diagnosis.Operation{Action: diagnosis.TakeRisk, Risk: diagnosis.Risk{Reason: reason, Cause: cause}},
		diagnosis.Evidence{})
}

// ForgetHarms is for an operation that takes another course.
func (s *Risks) ForgetHarms() { s.foreseen = nil }

// Announce shows all harms of the run before its question. possible are those that only a later step can find.
func (s *Risks) Announce(possible ...diagnosis.Reason) error { return s.review(true, possible) }

// Preview is Announce for a question before which not all harms are known.
func (s *Risks) Preview() error { return s.review(false, nil) }

func (s *Risks) review(complete bool, possible []diagnosis.Reason) error {
	if s.Review == nil {
		return nil
	}
	if err := s.Review(s.foreseen, complete, possible); err != nil {
		return engine.Local(err)
	}
	return nil
}

// Permit is Foresee, and then returns the first harm that the operator does not accept. An accepted one holds for the rest of the run.
func (s *Risks) Permit(ctx context.Context, judged ...error) error {
	if err := s.Foresee(judged...); err != nil {
		return err
	}
	if err := s.Preview(); err != nil {
		return err
	}
	for _, refusal := range s.foreseen {
		if err := s.accept(ctx, refusal); err != nil {
			return engine.Local(err)
		}
	}
	return nil
}

type acceptance struct {
	harm   diagnosis.Harm
	reason diagnosis.Reason
}

func (s *Risks) accept(ctx context.Context, refusal *diagnosis.Refusal) (err error) {
	key := acceptance{refusal.Harm, refusal.Reason}
	agreed := s.accepted[key]
	if !agreed && s.Accept != nil {
		if agreed, err = s.Accept(ctx, refusal); err != nil {
			return err
		}
	}
	if !agreed {
		return refusal.WithFlag(s.Cluster.Name)
	}
	if s.accepted == nil {
		s.accepted = map[acceptance]bool{}
	}
	s.accepted[key] = true
	return nil
}

// PermitPlan is Permit for the harms of the plan.
func (s *Risks) PermitPlan(ctx context.Context) error {
	if err := s.Announce(); err != nil {
		return err
	}
	return s.Permit(ctx)
}

// foresee notes the harms of a plan. A pause needs no more than the confirmation of the plan that states it.
func (s *Risks) foresee(judged error) {
	if refusal, ok := errors.AsType[*diagnosis.Refusal](judged); ok && refusal.Harm == diagnosis.Pause {
		s.pauses = append(s.pauses, refusal)
		return
	}
	_ = s.Foresee(judged) // each of these has a harm
}

// OfPlan returns the harms of the plan.
func (s *Risks) OfPlan() (risks []plan.Risk) {
	for _, r := range slices.Concat(s.foreseen, s.pauses) {
		risks = append(risks, plan.Risk{Code: string(r.Reason), Cause: r.Cause, Instead: r.Fix, Flag: r.Flag(s.Cluster.Name)})
	}
	return risks
}

// Harmful reports whether PermitPlan has a harm to ask about.
func (s *Risks) Harmful() bool { return len(s.foreseen) > 0 }

// observation is empty after a first apply that was interrupted.
func (s *Observer) observation() diagnosis.Evidence {
	if s.Readings == nil {
		return diagnosis.Evidence{}
	}
	return s.Readings.Evidence
}
