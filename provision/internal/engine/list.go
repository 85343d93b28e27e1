package engine

import "context"

// Group makes one entry of several steps. Hosts pass through it as through the steps themselves.
func Group(steps ...Step) Step { return Step{group: steps} }

// If is a Group that is empty unless a condition holds when the list is made.
func If(holds bool, steps ...Step) Step {
	if !holds {
		return Group()
	}
	return Group(steps...)
}

// When is If for a condition that is known only when every host has finished the steps before.
func When(holds func() bool, steps ...Step) Step {
	return Later(func() Step { return If(holds(), steps...) })
}

// Later is an entry that is made when every host has finished the steps before.
func Later(entry func() Step) Step { return Step{later: entry} }

// Silent is Once without events and hooks. Its error ends the list as it is, and does not reach the hooks after the
// operation or its record. It may call Do.
func Silent(do func(context.Context) error) Step { return Step{silent: do} }

// Call is Silent for work that cannot fail.
func Call(do func(context.Context)) Step {
	return Silent(func(ctx context.Context) error {
		do(ctx)
		return nil
	})
}

// Flatten replaces each Group by its steps.
func Flatten(steps ...Step) (flat []Step) {
	for _, s := range steps {
		if s.isNamed() || s.silent != nil || s.later != nil {
			flat = append(flat, s)
		} else {
			flat = append(flat, Flatten(s.group...)...)
		}
	}
	return flat
}

func (s Step) isNamed() bool { return s.host != nil || s.cluster != nil }

// walk takes the entries of a list in order, and passes neighbouring named steps to take together.
func walk(ctx context.Context, steps []Step, take func(context.Context, []Step) error) error {
	for steps = Flatten(steps...); len(steps) > 0; {
		n := 0
		for n < len(steps) && steps[n].isNamed() {
			n++
		}
		var err error
		switch first := steps[0]; {
		case n > 0:
			err = take(ctx, steps[:n])
		case first.silent != nil:
			err = first.silent(ctx)
		default:
			err = walk(ctx, []Step{first.later()}, take)
		}
		if err != nil {
			return err
		}
		steps = steps[max(n, 1):]
	}
	return nil
}
