package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/plan"
)

// risks are those of one command line, so that it shows them in one list, and asks once.
type risks struct {
	mu sync.Mutex
	// known are the latest ones of each cluster.
	known map[string][]provision.Harm
	// found has each code that the command has had. answered are those that a person has accepted, and reported those of flags.
	found              []string
	answered, reported []provision.Harm
}

// review returns provision.Options.Review.
func (r *risks) review(f operationFlags) func(provision.Harms) error {
	return func(all provision.Harms) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.known == nil {
			r.known = map[string][]provision.Harm{}
		}
		r.known[all.Cluster] = all.Known
		for _, h := range all.Known {
			r.found = append(r.found, h.Code)
		}
		if needless := r.needless(f, all.Possible); all.Complete && needless != "" {
			fix := "omit it, so that it cannot accept a later risk unseen"
			if codes := codesOf(question.Risks(all.Known)); len(codes) > 0 {
				fix += "; this run has " + strings.Join(codes, ", ")
			}
			return usage.Error(fmt.Errorf("--%s names %s, which this run does not have", riskFlag, needless), fix)
		}
		return nil
	}
}

// needless returns the codes of --accept-risk that the command has not found.
func (r *risks) needless(f operationFlags, possible []string) string {
	isNeeded := func(code string) bool { return slices.Contains(r.found, code) || slices.Contains(possible, code) }
	return strings.Join(slices.DeleteFunc(slices.Clone(f.risks), isNeeded), ", ")
}

// checkAtEnd is for a command that finds its risks on its way.
func (r *risks) checkAtEnd(f operationFlags) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if needless := r.needless(f, nil); needless != "" {
		cause := fmt.Errorf("the command has succeeded, but --%s names %s, which it did not have", riskFlag, needless)
		return usage.Error(cause, "do not repeat it; remove the code from your script, so that it cannot accept a later risk unseen")
	}
	return nil
}

// open returns the risks of a cluster that no person has accepted yet.
func (r *risks) open(cluster string, more ...provision.Harm) (open []provision.Harm) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range slices.Concat(r.known[cluster], more) {
		isSame := func(other provision.Harm) bool {
			return other.Cluster == h.Cluster && other.Flag == h.Flag && other.Code == h.Code
		}
		if !slices.ContainsFunc(r.answered, isSame) && !slices.Contains(open, h) {
			open = append(open, h)
		}
	}
	return open
}

func (r *risks) answer(accepted []provision.Harm) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answered = append(r.answered, accepted...)
}

type asker func(context.Context, question.Form, consent) (bool, error)

// accept returns provision.Options.Accept. Without flags it asks on a terminal, unless ask is nil.
func (a *app) accept(f operationFlags, ask asker) func(context.Context, provision.Harm) (bool, error) {
	return func(ctx context.Context, h provision.Harm) (bool, error) {
		a.question.Lock() // other clusters of a fleet may be asking
		defer a.question.Unlock()
		open := a.risks.open(h.Cluster, h)
		switch {
		case a.acceptByFlags(f, open):
			return true, nil
		case ask != nil && a.canPrompt():
			return a.askAbout(ctx, ask, question.Harms(open), open)
		case len(f.lose) > 0: // it has answered the question of a restore, before a later step has found this risk
			return false, a.refuse(question.Harms(open), open, "--"+loseFlag+" "+h.Cluster)
		case len(open) == 1:
			return false, nil // the refusal of the operation says it all
		}
		return false, a.refuse(question.Harms(open), open, "")
	}
}

// askWithRisks asks the question of a command, below the list of its risks.
func (d *dialog) askWithRisks(ctx context.Context, f operationFlags, cluster string, form question.Form, answer consent) (bool, error) {
	a := d.app
	open := a.risks.open(cluster)
	if len(open) == 0 || answer.given && a.acceptByFlags(f, open) {
		return d.ask(ctx, form, answer)
	}
	if form = form.With(open); a.canPrompt() {
		return a.askAbout(ctx, d.ask, form, open)
	}
	return false, a.refuse(form, open, answer.flag)
}

// acceptByFlags reports whether the command line accepts all of some risks, and then prints each once.
func (a *app) acceptByFlags(f operationFlags, open []provision.Harm) bool {
	if slices.ContainsFunc(open, func(h provision.Harm) bool { return !f.accepts(h) }) {
		return false
	}
	for _, h := range open {
		if !slices.Contains(a.risks.reported, h) && a.output != outputJSON {
			a.risks.reported = append(a.risks.reported, h)
			fmt.Fprintf(&quietWriter{mu: &a.screen, out: a.err}, "accepted: %s\n", h.Cause)
		}
	}
	return true
}

func (a *app) askAbout(ctx context.Context, ask asker, form question.Form, open []provision.Harm) (bool, error) {
	agreed, err := ask(ctx, form, consent{})
	if agreed {
		a.risks.answer(open)
	}
	return agreed, err
}

// refuse prints a form for a script. flag answers the question of that form, if it has one.
func (a *app) refuse(form question.Form, open []provision.Harm, flag string) error {
	if a.output != outputJSON {
		fmt.Fprint(&quietWriter{mu: &a.screen, out: a.err}, a.advice.Complete(form.Details+form.Text()))
	}
	return &risksError{risks: question.Risks(open), flag: flag}
}

// risksError refuses a script all risks of its command at once.
type risksError struct {
	risks []plan.Risk
	flag  string
}

func (e *risksError) Error() string {
	if len(e.risks) == 1 {
		return e.risks[0].Cause
	}
	return "the command has these risks: " + strings.Join(codesOf(e.risks), ", ")
}

func codesOf(all []plan.Risk) (codes []string) {
	for _, r := range all {
		if !slices.Contains(codes, r.Code) {
			codes = append(codes, r.Code)
		}
	}
	return codes
}

// Hint has every flag that the command needs, also those that it had.
func (e *risksError) Hint() string {
	flags := acceptingFlags(e.risks, e.flag)
	if len(e.risks) == 1 {
		return e.risks[0].Instead + "; to go on instead, pass " + flags
	}
	return "take the safe way that each risk names; to accept them all, pass " + flags
}

// RefusalCode is the field "code" in the JSON form of the error.
func (e *risksError) RefusalCode() string { return e.risks[0].Code }

// acceptingFlags joins the flags of some risks, and another one. Each of them includes --yes.
func acceptingFlags(all []plan.Risk, other string) string {
	flags, codes := []string{other}, []string{}
	for _, r := range all {
		if code, byCode := strings.CutPrefix(r.Flag, "--"+riskFlag+" "); !byCode && !slices.Contains(flags, r.Flag) {
			flags = append(flags, r.Flag)
		} else if byCode && !slices.Contains(codes, code) {
			codes = append(codes, code)
		}
	}
	if len(codes) > 0 {
		flags = append(flags, "--"+riskFlag+" "+strings.Join(codes, ","))
	}
	return strings.Join(slices.DeleteFunc(flags, func(flag string) bool { return flag == "" || flag == "--yes" }), " ")
}

// risksOf returns the risks that an error lists.
func risksOf(err error) []plan.Risk {
	if refused, ok := errors.AsType[*risksError](err); ok {
		return refused.risks
	}
	return nil
}
