package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
)

// Choose decides which copy is used, and asks whether to go on with it.
func (r *Recovery) Choose(ask func(Choice) (bool, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		if r.seen == nil {
			r.seen = r.observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, Tools: &r.tools})
		}
		find, inMemory, err := r.decide()
		if r.quorum != nil && (find == nil || !slices.ContainsFunc(find.Copies, find.isOther)) {
			return r.quorum
		}
		if err != nil {
			return engine.Local(err)
		}
		for _, h := range r.Hosts {
			if !slices.ContainsFunc(find.Copies, func(c Copy) bool { return c.Host == h.Name }) {
				find.Without = append(find.Without, h.Name)
			}
		}
		r.Past.Learn(ctx, r.observer, r.copy, datasource.Found(r.seen.Evidence))
		if !r.seen.Original.Present() {
			find.Moves = r.Past.Moves(r.Hosts)
		} else {
			r.Report(engine.Note, "confirm", "", r.seen.Original.OrZero().Notice())
		}
		r.chosen, r.ask, r.inMemory = find, ask, inMemory || r.fromMember
		if err := r.announce(); err != nil {
			return err
		}
		ok, err := ask(*find)
		if err != nil {
			return engine.Local(err)
		}
		if !ok {
			return engine.ErrDeclined
		}
		return r.risks.Permit(ctx)
	}
}

// announce shows all harms of a recovery. Those of a change of the server were in its plan.
func (r *Recovery) announce() error {
	if r.ChangesServer {
		return nil
	}
	decision := diagnosis.Rebuild(r.seen.Evidence, diagnosis.Request{From: r.From})
	if !r.byHand() {
		back := diagnosis.Operation{Action: diagnosis.GoBack, Snapshot: diagnosis.Restored{At: decision.Source.Holds, Decision: &decision}}
		if err := r.risks.Foresee(diagnosis.Allow(back, r.seen.Evidence)); err != nil {
			return err
		}
	}
	if r.mayTakeWrites(r.chosen.Copies[0].Host) {
		return r.risks.Announce(diagnosis.WritesNotBlocked)
	}
	return r.risks.Announce()
}

// findOf describes a decision. Unless the operator has named a host, it refuses to drop writes that
// another command would keep.
func findOf(cluster string, d diagnosis.Decision, from string) (*Choice, error) {
	switch {
	case len(d.Best) == 0:
		return nil, hint.Add(errors.New("no host has data that can be used"), "restore the last backup: muster restore FILE")
	case len(d.Copies) == 0:
		return nil, hint.Add(errors.New("no host has data that can be used"), d.Advice())
	case d.Source == nil:
		return nil, hint.Add(fmt.Errorf("%s has no data that can be used", from), "choose one of the others, or omit --from")
	case from == "" && len(d.Best) > 1:
		return nil, hint.Add(fmt.Errorf("%s and %s have different timelines", d.Best[0], d.Best[1]), d.Advice())
	case d.Source.Kind != diagnosis.MemberData && d.Copies[0].Data.WrongData != "":
		return nil, hint.Add(fmt.Errorf("%s has a wrong value", d.Copies[0]), d.Advice())
	case d.Source.Kind != diagnosis.MemberData:
		return nil, hint.Add(fmt.Errorf("%s has newer writes than %s", d.Source, d.Copies[0]),
			fmt.Sprintf("run %s to keep them, or %s to drop them", d.Command(*d.Source), d.Command(d.Copies[0])))
	}
	find := &Choice{Cluster: cluster, Copies: []Copy{copyOf(*d.Source)}, Without: []string{}, Complete: d.Complete, Doubts: d.Doubts}
	for _, s := range d.Copies {
		if c := copyOf(s); s.Name != d.Source.Name {
			c.Differs = d.Apart(s)
			find.Copies = append(find.Copies, c)
		}
	}
	for _, s := range d.Losses {
		keeps := slices.ContainsFunc(d.Best, func(best diagnosis.Source) bool { return best.Name == s.Name })
		switch {
		case s.Kind == diagnosis.Continuous && keeps && find.Backup == nil:
			find.Backup = &s.Span
		case keeps || s.Kind == diagnosis.WriteEvidence:
			find.Doubts = append(find.Doubts, s.Loss())
		}
	}
	return find, nil
}

func copyOf(s diagnosis.Source) Copy {
	c := datasource.CopyOf(s.Name, s.Data)
	c.Cluster, c.Index = s.Holds.Cluster, cmp.Or(c.Index, s.Holds.Index)
	if !c.LogLost {
		c.Revision = s.Holds.Revision
	}
	return c
}
