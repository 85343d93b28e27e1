package errortext

import (
	"errors"
	"fmt"
	"slices"

	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/provision"
	"muster/provision/hint"
)

// Answered marks an error after which standard output already has a complete JSON result.
func Answered(err error) error { return answeredError{err} }

type answeredError struct{ error }

func (e answeredError) Unwrap() error { return e.error }

// isAnswered reports whether standard output already has the complete result that err is about.
func isAnswered(err error) bool {
	var answered answeredError
	return errors.As(err, &answered)
}

// Remaining fails a command that has done its work, and has printed the problems that remain. It is nil for none.
func Remaining(problems int) error {
	if problems == 0 {
		return nil
	}
	cause := fmt.Errorf("the command has done its work, but has ended with %s", textfmt.Count(problems, "problem"))
	return Answered(hint.Add(cause, "follow the fix above; muster status shows the present state"))
}

// ErrUnhealthy makes status exit with 1, after the status was printed.
var ErrUnhealthy = Answered(errors.New("the cluster is not healthy"))

// ErrDrift makes plan exit with ExitDrift. It is not printed.
var ErrDrift = errors.New("there are changes to make")

// ClientError is a failure that the client has reported.
type ClientError struct{ Status int }

func (e *ClientError) Error() string {
	return fmt.Sprintf("the client failed with exit status %d", e.Status)
}

// Unhealthy returns ErrUnhealthy. It has the fix of the first problem as its hint, unless the text above has that fix.
func (p *Printer) Unhealthy(s *provision.Status) error {
	return p.WithFirstFix(ErrUnhealthy, s.Findings)
}

// WithFirstFix adds the fix of the first problem as the hint of an error, unless the text above has that fix.
func (p *Printer) WithFirstFix(err error, found []provision.Finding) error {
	if len(found) == 0 || p.io.Format == output.Plain {
		return err
	}
	return hint.Add(err, found[max(0, slices.IndexFunc(found, func(f provision.Finding) bool { return !f.Warning }))].Remedy)
}

// ControlPlane returns an error if Kubernetes does not work after a restore or a recovery.
func ControlPlane(r *provision.RestoreReport) error {
	if !r.ControlPlane.Failed {
		return nil
	}
	return hint.Add(errors.New("the data is restored, but Kubernetes does not work yet"),
		"do not restore again; repair and restart the components that the result names")
}
