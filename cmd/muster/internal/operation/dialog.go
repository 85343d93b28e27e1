package operation

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/provision"
	"muster/provision/inventory"
)

var errNameNotTyped = errors.New("the name of the cluster was not typed; nothing was changed")

// Dialog is the reporter of an operation that may ask. A live display would overwrite a question, so
// a terminal gets plain lines for what is worth reading, until Resume.
type Dialog struct {
	io      *terminal.Streams
	prompt  *prompt.Prompter
	errors  *errortext.Printer
	display *progress.Display
	risks   *Risks

	hosts []string
	// Plans is set if the operation shows a plan, which has its notes, and then calls Resume itself.
	Plans    bool
	declined error

	mu    sync.Mutex
	plain progress.Reporter
	live  progress.Reporter // nil before Resume, and during a question
	// seen has the warnings: hosts are checked before the question, and again after it.
	seen map[[2]string]bool
	// held are the notes that a form would repeat.
	held []provision.Event
}

// NewDialog returns the reporter for an operation on some hosts that may ask a question.
func (r *Runner) NewDialog(hosts []string) *Dialog {
	return &Dialog{
		io: r.io, prompt: r.prompt, errors: r.errors, display: r.Progress, risks: r.Risks,
		hosts: hosts, declined: prompt.ErrDeclined, plain: r.Progress.Lines(r.io.Err), seen: map[[2]string]bool{},
	}
}

// Report implements engine.Reporter.
func (d *Dialog) Report(e provision.Event) {
	if e.Kind == provision.EventDone && e.Step == "confirm" && !d.Plans {
		d.Resume()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	key := [2]string{e.Host, e.Text}
	switch {
	case e.Detail && e.Host == "" && d.io.Brief(d.io.Err): // the result has it, too
	case d.live != nil:
		d.live.Report(e)
	case !d.io.Live(), e.Kind == provision.EventFailed:
		d.plain.Report(e)
	case e.Kind == provision.EventNote && e.Display().Routine && !d.Plans && !d.io.Wide:
		d.held = append(d.held, e)
	case e.Kind == provision.EventWarning && !d.seen[key], !d.Plans && e.Kind != provision.EventStarted && e.Kind != provision.EventWarning:
		d.seen[key] = true
		d.plain.Report(e)
	}
}

// Resume starts the live display of a terminal.
func (d *Dialog) Resume() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.live != nil || !d.io.Live() {
		return
	}
	for _, e := range d.held {
		d.plain.Report(e)
	}
	d.live, d.held = d.display.Start(d.hosts), nil
}

// Stop ends the live display, if there is one. ok marks its hosts as done.
func (d *Dialog) Stop(ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.live != nil {
		d.live.Stop(ok)
	}
	d.live, d.held = nil, nil
}

// Ask also works in the middle of an operation, as when recover finds other data after the stop.
func (d *Dialog) Ask(ctx context.Context, form question.Form, answer prompt.Consent) (bool, error) {
	wasLive := d.isLive()
	d.Stop(false)
	if d.declined = prompt.ErrDeclined; form.Name != "" {
		d.declined = errNameNotTyped
	}
	agreed, err := d.prompt.Ask(ctx, form, answer)
	if agreed && wasLive {
		d.Resume()
	}
	return agreed, err
}

func (d *Dialog) isLive() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.live != nil
}

// End stops the display, and returns the error of the operation as the command reports it.
func (d *Dialog) End(err error) error {
	d.Stop(err == nil)
	if errors.Is(err, provision.ErrDeclined) {
		return d.declined
	}
	return d.errors.Explain(err)
}

// AskWithRisks asks the question of a command, below the list of its risks.
func (d *Dialog) AskWithRisks(ctx context.Context, f Flags, cluster string, form question.Form, answer prompt.Consent) (bool, error) {
	open := d.risks.open(cluster)
	if len(open) == 0 || answer.Given && d.risks.acceptByFlags(f, open) {
		return d.Ask(ctx, form, answer)
	}
	if form = form.With(open); d.prompt.CanPrompt() {
		return d.risks.askAbout(ctx, d.Ask, form, open)
	}
	return false, d.risks.refuse(form, open, answer.Flag)
}

// AskCopy asks what a restore on other hosts is. Any other answer ends the command.
func (d *Dialog) AskCopy(ctx context.Context, cluster *inventory.Cluster, cause string) (isCopy bool, _ error) {
	open := d.risks.open(cluster.Name)
	fmt.Fprint(d.io.Err, d.io.Advice.Complete(question.CopyOrReplacement(cluster, cause).With(open).Text()))
	typed, err := d.prompt.ReadLine(ctx, "Copy, or replacement? For a copy, type copy. Type the name of the cluster to replace it: ")
	switch {
	case err != nil:
		return false, err
	case strings.EqualFold(typed, "copy"):
		return true, nil
	case typed == cluster.Name, strings.EqualFold(typed, "replacement"):
		d.risks.answer(open)
		return false, nil
	}
	return false, provision.ErrDeclined
}
