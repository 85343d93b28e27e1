package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
)

// consent is how a script answers a question: with a flag, which may have been given.
type consent struct {
	given bool
	flag  string
	// instead is a command that does less harm, if there is one.
	instead string
}

func (f operationFlags) consent() consent { return consent{given: f.agreed(), flag: "--yes"} }

var errNameNotTyped = errors.New("the name of the cluster was not typed; nothing was changed")

// ask shows a form, and asks unless a flag has answered.
func (a *app) ask(ctx context.Context, form question.Form, answer consent) (bool, error) {
	text := form.Text()
	if !a.brief(a.err) {
		text = form.Details + text
	}
	if a.output != outputJSON || !answer.given && a.canPrompt() {
		fmt.Fprint(a.err, a.advice.Complete(text))
	}
	switch {
	case answer.given:
		return true, nil
	case !a.canPrompt() && answer.instead != "":
		return false, usage.Error(errNoTerminal, "run "+answer.instead+", which loses less; to go on, run it on a terminal, or pass "+answer.flag)
	case !a.canPrompt():
		return false, usage.Error(errNoTerminal, "run it on a terminal, or pass "+answer.flag)
	case form.Name == "":
		return a.askYes(ctx, "Continue? [y/N] ")
	}
	typed, err := a.readLine(ctx, "Type the name of the cluster to continue: ")
	return err == nil && typed == form.Name, err
}

// dialog is the reporter of an operation that may ask. A live display would overwrite a question, so
// a terminal gets plain lines for what is worth reading, until resume.
type dialog struct {
	app   *app
	hosts []string
	// plans is set if the operation shows a plan, which has its notes, and then calls resume itself.
	plans    bool
	declined error

	mu    sync.Mutex
	plain reporter
	live  reporter // nil before resume, and during a question
	// seen has the warnings: hosts are checked before the question, and again after it.
	seen map[[2]string]bool
	// held are the notes that a form would repeat.
	held []provision.Event
}

func (a *app) newDialog(hosts []string) *dialog {
	return &dialog{app: a, hosts: hosts, declined: errDeclined, plain: a.lineReporter(a.err), seen: map[[2]string]bool{}}
}

// Report implements engine.Reporter.
func (d *dialog) Report(e provision.Event) {
	if e.Kind == provision.EventDone && e.Step == "confirm" && !d.plans {
		d.resume()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	key := [2]string{e.Host, e.Text}
	switch {
	case e.Detail && e.Host == "" && d.app.brief(d.app.err): // the result has it, too
	case d.live != nil:
		d.live.Report(e)
	case !d.app.live(), e.Kind == provision.EventFailed:
		d.plain.Report(e)
	case e.Kind == provision.EventNote && e.Display().Routine && !d.plans && !d.app.wide:
		d.held = append(d.held, e)
	case e.Kind == provision.EventWarning && !d.seen[key], !d.plans && e.Kind != provision.EventStarted && e.Kind != provision.EventWarning:
		d.seen[key] = true
		d.plain.Report(e)
	}
}

// resume starts the live display of a terminal.
func (d *dialog) resume() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.live != nil || !d.app.live() {
		return
	}
	for _, e := range d.held {
		d.plain.Report(e)
	}
	d.live, d.held = d.app.newReporter(d.hosts), nil
}

func (d *dialog) stop(ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.live != nil {
		d.live.stop(ok)
	}
	d.live, d.held = nil, nil
}

// ask also works in the middle of an operation, as when recover finds other data after the stop.
func (d *dialog) ask(ctx context.Context, form question.Form, answer consent) (bool, error) {
	wasLive := d.isLive()
	d.stop(false)
	if d.declined = errDeclined; form.Name != "" {
		d.declined = errNameNotTyped
	}
	agreed, err := d.app.ask(ctx, form, answer)
	if agreed && wasLive {
		d.resume()
	}
	return agreed, err
}

func (d *dialog) isLive() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.live != nil
}

// end stops the display, and returns the error of the operation as the command reports it.
func (d *dialog) end(err error) error {
	d.stop(err == nil)
	if errors.Is(err, provision.ErrDeclined) {
		return d.declined
	}
	return d.app.explain(err)
}
