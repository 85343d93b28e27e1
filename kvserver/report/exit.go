package report

import (
	"errors"
	"fmt"
	"regexp"
)

// Reason is the code for the cause of an exit. musterd adds it to its error line.
type Reason string

// The reasons that decide whether a member is replaced.
const (
	Damaged Reason = "damaged"
	// Emptied is for a member that the cluster knows, and that has no data.
	Emptied Reason = "emptied"
)

type reasoned struct {
	error
	reason Reason
}

func (e *reasoned) Unwrap() error { return e.error }

// Wrap gives an error the reason. Its text stays the same.
func (r Reason) Wrap(err error) error { return &reasoned{err, r} }

// WithCode adds the outermost reason of an error to its text, if it has one.
func WithCode(err error) error {
	if with := (*reasoned)(nil); errors.As(err, &with) {
		return fmt.Errorf("%w (reason=%s)", err, with.reason)
	}
	return err
}

var reasonCode = regexp.MustCompile(`\(reason=([a-z-]+)\)`)

// ReasonIn returns the reason in the line with which a member has ended, or "".
func ReasonIn(line string) Reason {
	if code := reasonCode.FindStringSubmatch(line); code != nil {
		return Reason(code[1])
	}
	return ""
}
