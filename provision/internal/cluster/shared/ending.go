package shared

import (
	"cmp"
	"context"
	"strings"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/kube"
)

// WithJournals returns the error with which an operation ends after an error of its list. See engine.Run.Explain.
func WithJournals(ctx context.Context, r *engine.Run, err error) error {
	return r.Explain(ctx, r.Operation, err)
}

// Incomplete returns the failure of an operation that has left hosts out, or nil. It is a step, so
// that the events and the hooks show it.
func Incomplete(ctx context.Context, s *converge.State) error {
	err := cmp.Or(s.Omissions.Incomplete(), s.Omissions.UnsavedKeys)
	if err == nil {
		return nil
	}
	const step = "final check"
	if diagnosis.Verb(s.Operation) != diagnosis.Plan {
		s.Report(engine.Note, step, "", "the cluster serves: verified "+strings.Join(engine.Names(s.Hosts), ", "))
	}
	return WithJournals(ctx, s.Run, s.Do(ctx, engine.Once(step, func(context.Context) error {
		return engine.Errors{{Step: step, Err: engine.Local(err)}}
	})))
}

// StillWorksStep ends an operation with a failure if it has gone well for the members, but has left Kubernetes down.
func StillWorksStep(r *engine.Run, kubernetes *kube.Service) engine.Step {
	return engine.Silent(func(ctx context.Context) error {
		err := kubernetes.Check(ctx)
		if err == nil {
			return nil
		}
		return WithJournals(ctx, r, r.Do(ctx, engine.Once(kube.Step, func(context.Context) error { return err })))
	})
}

// Noting returns a step function that first notes whether Kubernetes works.
func Noting(s *converge.State, kubernetes *kube.Service, do func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		*kubernetes = s.Kubernetes.ControlPlane().Service(ctx)
		return do(ctx)
	}
}
