package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"muster/pki"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/query"
	"muster/provision/internal/host/supervisor"
	"muster/provision/internal/step/preflight"
	"muster/provision/remote"
)

// Failure is an operation that ended before its goal. It carries what the
// hosts had to say.
type Failure struct {
	Operation string
	Errors    engine.Errors
	Diagnoses []Diagnosis
}

// Diagnosis is what a host that failed says about its member.
type Diagnosis struct {
	Host    string
	Unit    string   // one line of state
	Journal []string // the last lines, oldest first
}

func (f *Failure) Error() string {
	if partial, ok := errors.AsType[*converge.IncompleteError](f.Errors); ok {
		return f.Operation + " is incomplete: " + partial.Error()
	}
	return f.Operation + " failed: " + f.Errors.Error()
}

// Unwrap gives errors.Is and errors.As the causes.
func (f *Failure) Unwrap() error { return f.Errors }

// Hint says what to do: what the first cause knows, or the general rule.
func (f *Failure) Hint() string {
	var cause interface{ Hint() string }
	if errors.As(f.Errors, &cause) && cause.Hint() != "" {
		return cause.Hint()
	}
	if errors.Is(f.Errors, rpctypes.ErrPermissionDenied) || errors.Is(f.Errors, rpctypes.ErrUserEmpty) {
		return "authentication is enabled, and muster's certificate belongs to the user " + pki.HealthcheckUser + "; that user needs the role root, so " + diagnosis.DeniedFix()
	}
	return "correct the cause and run the same command again; it resumes from the current state"
}

// Details is what a person needs to find the cause, over several lines: for
// each failure the step, the host, the command and its output, and the end of
// the member's journal. A failure that has no more to tell than its error has
// no details.
func (f *Failure) Details() string {
	var b strings.Builder
	for _, e := range f.Errors {
		evidence := f.evidence(e)
		if evidence == "" {
			continue
		}
		block(&b, "step", e.Attempted())
		block(&b, "host", e.Host)
		b.WriteString(evidence)
	}
	return b.String()
}

func (f *Failure) evidence(e *engine.Error) string {
	if errors.Is(e, context.Canceled) || errors.Is(e, remote.ErrConnectionLost) {
		return "" // what was cut off is no clue, and a lost host cannot be asked
	}
	var b strings.Builder
	if failed, ok := errors.AsType[*remote.CommandError](e); ok {
		block(&b, "command", failed.Command.Label+"\n"+failed.Command.Text())
		block(&b, "output", failed.Output())
	}
	if back, ok := errors.AsType[*converge.RolledBackError](e); ok { // what it says now is that it runs again
		block(&b, "journal", strings.Join(back.Journal, "\n"))
		return b.String()
	}
	for _, d := range f.Diagnoses {
		if d.Host == e.Host || e.Host == "" {
			fmt.Fprintf(&b, "unit:    %s: %s\n", d.Host, d.Unit)
			block(&b, "journal", strings.Join(d.Journal, "\n"))
		}
	}
	return b.String()
}

// block writes a title and indented lines.
func block(b *strings.Builder, title, text string) {
	if text = strings.TrimSpace(text); text != "" {
		fmt.Fprintf(b, "%-8s %s\n", title+":", strings.ReplaceAll(text, "\n", "\n         "))
	}
}

const (
	journalLines   = 20
	journalTimeout = 5 * time.Second
)

const unitAndJournalScript = `section unit; unit_facts
section journal; unit_log "$1"`

// explainer returns the function for engine.Run.Explain.
func explainer(r *engine.Run) func(context.Context, string, error) error {
	return func(ctx context.Context, operation string, err error) error {
		if _, explained := err.(*Failure); explained { //nolint:errorlint // the cause of a step may be the Failure of another run
			return err
		}
		return failureOf(ctx, r, operation, err)
	}
}

// withJournals wraps the error of a run into a Failure, and asks the hosts that
// failed for their unit's state and journal. A failure that names no host is
// everyone's.
func withJournals(ctx context.Context, r *engine.Run, err error) error {
	return failureOf(ctx, r, r.Operation, err)
}

func failureOf(ctx context.Context, r *engine.Run, operation string, err error) error {
	f := &Failure{Operation: operation}
	if !errors.As(err, &f.Errors) {
		return err
	}
	if ctx.Err() != nil { // interrupted: the operator wants the prompt back
		return f
	}
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	found := make([]*Diagnosis, len(r.Hosts))
	var wg sync.WaitGroup
	for i, h := range r.Hosts {
		if f.concerns(h) {
			wg.Go(func() { found[i] = askHost(ctx, h) })
		}
	}
	wg.Wait()
	for _, d := range found {
		if d != nil {
			f.Diagnoses = append(f.Diagnoses, *d)
		}
	}
	return f
}

// concerns says whether the host's member can have to do with the failure:
// the host failed, or the cluster did, and the member was installed.
func (f *Failure) concerns(h *engine.Host) bool {
	if h.Remote == nil {
		return false
	}
	for _, e := range f.Errors {
		var early *preflight.Error
		if errors.As(e, &early) || errors.Is(e, engine.ErrLocked) || errors.Is(e, engine.ErrLocal) {
			return false
		}
		if e.Host == h.Name || e.Host == "" {
			return true
		}
	}
	return false
}

func askHost(ctx context.Context, h *engine.Host) *Diagnosis {
	result, err := query.Run(ctx, h.Remote, remote.Command{
		Label:     "read the journal",
		Functions: supervisor.Functions(h.Want), Script: unitAndJournalScript,
		Args:    []string{fmt.Sprint(journalLines)},
		AsLogin: h.Remote.Privilege().Problem != "",
	})
	if err != nil {
		return &Diagnosis{Host: h.Name, Unit: "unknown: " + err.Error()}
	}
	unit, journal := result.Get("unit"), result.Get("journal")
	shown := slices.DeleteFunc(unit.Lines(), func(property string) bool {
		name, _, _ := strings.Cut(property, "=")
		return !slices.Contains([]string{"ActiveState", "SubState", "Result", "NRestarts"}, name)
	})
	d := &Diagnosis{Host: h.Name, Unit: strings.Join(shown, " "), Journal: strings.Split(journal.Text(), "\n")}
	if unit.Err != nil {
		d.Unit = "unknown: " + unit.Err.Error()
	}
	if journal.Err != nil {
		d.Journal = append(journal.Lines(), "unknown: "+journal.Err.Error())
	}
	return d
}
