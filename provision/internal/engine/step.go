package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
)

// Step is one entry of an operation's list. Either each host takes it by itself, or
// it is taken once for the cluster. Its name is a key of the table in steps.go.
// The entries of list.go have no name.
type Step struct {
	Name    string
	key     string // in the table of steps
	host    func(context.Context, *Host) error
	cluster func(context.Context) error
	decide  func(context.Context, Errors) error
	silent  func(context.Context) error
	later   func() Step
	group   []Step
}

// EachHost is a step that every host takes by itself. Hosts do not wait for each
// other between two such steps.
func EachHost(name string, do func(context.Context, *Host) error) Step {
	return Step{Name: nameOf(name), key: name, host: do}
}

// EachHostOr is EachHost for a step that some hosts may fail. All hosts take it. If any has failed,
// decide returns the error that ends the run, or nil.
func EachHostOr(name string, do func(context.Context, *Host) error, decide func(context.Context, Errors) error) Step {
	return Step{Name: nameOf(name), key: name, host: do, decide: decide}
}

// Once is a step that is taken once, after every host has finished the steps before.
func Once(name string, do func(context.Context) error) Step {
	return Step{Name: nameOf(name), key: name, cluster: do}
}

// Do takes the steps in order. When a step fails on a host, the other hosts
// finish their current step, and no further step begins. The error of a named step is of type Errors.
func (r *Run) Do(ctx context.Context, steps ...Step) error {
	return walk(ctx, steps, func(ctx context.Context, named []Step) error {
		err := r.beforeOperation(ctx)
		if err == nil {
			err = r.takeNamed(ctx, named)
		}
		r.hooks.err = err
		return err
	})
}

// DoWithin is Do for the steps that one step consists of.
func (r *Run) DoWithin(ctx context.Context, steps ...Step) error {
	return walk(ctx, steps, r.takeNamed)
}

func (r *Run) takeNamed(ctx context.Context, steps []Step) error {
	for len(steps) > 0 {
		n := 0
		for n < len(steps) && steps[n].host != nil && steps[n].decide == nil {
			n++
		}
		var err error
		switch {
		case n > 0:
			err = r.eachHost(ctx, steps[:n])
		case steps[0].decide != nil:
			n, err = 1, r.eachHostOr(ctx, steps[0])
		default:
			n, err = 1, r.together(ctx, steps[0])
		}
		if err != nil {
			return err
		}
		steps = steps[n:]
	}
	return nil
}

func (r *Run) together(ctx context.Context, s Step) error {
	for _, h := range slices.Concat(r.Hosts, r.APIServers) {
		h.step = s.key
	}
	r.Report(Started, s.key, "", "")
	err := s.cluster(ctx)
	if err == nil {
		r.Report(Done, s.key, "", "")
		return nil
	}
	var failed Errors
	if !errors.As(err, &failed) {
		failed = Errors{failure(s.key, HostOf(err), err)}
	}
	if errors.Is(err, ErrDeclined) { // as the operator wishes
		return failed
	}
	for _, e := range failed {
		r.Report(Failed, s.key, e.Host, e.Err.Error())
	}
	return failed
}

func (r *Run) eachHost(ctx context.Context, steps []Step) error {
	var stop atomic.Bool
	return each(r, r.Hosts, func(h *Host) *Error {
		for _, s := range steps {
			if stop.Load() {
				return nil
			}
			if err := h.take(ctx, s); err != nil {
				stop.Store(true)
				return failure(s.key, h.Name, err)
			}
		}
		return nil
	})
}

func (r *Run) eachHostOr(ctx context.Context, s Step) error {
	err := r.On(r.Hosts, func(h *Host) error { return h.take(ctx, s) })
	var failed Errors
	if !errors.As(err, &failed) || ctx.Err() != nil {
		return err
	}
	return s.decide(ctx, failed)
}

func (h *Host) take(ctx context.Context, s Step) error {
	h.step = s.key
	h.run.Report(Started, s.key, h.Name, "")
	err := ctx.Err()
	if err == nil {
		err = s.host(ctx, h)
	}
	if err != nil {
		h.run.Report(Failed, s.key, h.Name, err.Error())
		return err
	}
	h.run.Report(Done, s.key, h.Name, "")
	return nil
}

// On calls do for some hosts, Concurrency at a time, and returns the failures as
// Errors in the order of the hosts.
func (r *Run) On(hosts []*Host, do func(*Host) error) error {
	return each(r, hosts, func(h *Host) *Error {
		if err := do(h); err != nil {
			return failure(h.step, h.Name, err)
		}
		return nil
	})
}

func each(r *Run, hosts []*Host, do func(*Host) *Error) error {
	slots := make(chan struct{}, max(1, r.Concurrency))
	failed := make([]*Error, len(hosts))
	var wg sync.WaitGroup
	for i, h := range hosts {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			failed[i] = do(h)
		})
	}
	wg.Wait()
	var errs Errors
	for _, e := range failed {
		if e != nil {
			errs = append(errs, e)
		}
	}
	if len(errs) == 0 {
		return nil // not a nil Errors in an interface
	}
	return errs
}
