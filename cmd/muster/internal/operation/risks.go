package operation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/plan"
)

// Risks are those of one command line, so that it shows them in one list, and asks once.
type Risks struct {
	io     *terminal.Streams
	prompt *prompt.Prompter

	mu sync.Mutex
	// known are the latest ones of each cluster.
	known map[string][]provision.Harm
	// found has each code that the command has had. answered are those that a person has accepted, and reported those of flags.
	found              []string
	answered, reported []provision.Harm
}

// review returns provision.Options.Review.
func (r *Risks) review(f Flags) func(provision.Harms) error {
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
			return usage.Error(fmt.Errorf("--%s names %s, which this run does not have", RiskFlag, needless), fix)
		}
		return nil
	}
}

// needless returns the codes of --accept-risk that the command has not found.
func (r *Risks) needless(f Flags, possible []string) string {
	isNeeded := func(code string) bool { return slices.Contains(r.found, code) || slices.Contains(possible, code) }
	return strings.Join(slices.DeleteFunc(slices.Clone(f.Risks), isNeeded), ", ")
}

// CheckAtEnd is for a command that finds its risks on its way.
func (r *Risks) CheckAtEnd(f Flags) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if needless := r.needless(f, nil); needless != "" {
		cause := fmt.Errorf("the command has succeeded, but --%s names %s, which it did not have", RiskFlag, needless)
		return usage.Error(cause, "do not repeat it; remove the code from your script, so that it cannot accept a later risk unseen")
	}
	return nil
}

// open returns the risks of a cluster that no person has accepted yet.
func (r *Risks) open(cluster string, more ...provision.Harm) (open []provision.Harm) {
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

func (r *Risks) answer(accepted []provision.Harm) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answered = append(r.answered, accepted...)
}

type asker func(context.Context, question.Form, prompt.Consent) (bool, error)

// Accept returns provision.Options.Accept. Without flags it asks on a terminal, unless ask is nil.
func (r *Risks) Accept(f Flags, ask asker) func(context.Context, provision.Harm) (bool, error) {
	return func(ctx context.Context, h provision.Harm) (bool, error) {
		r.prompt.Question.Lock() // other clusters of a fleet may be asking
		defer r.prompt.Question.Unlock()
		open := r.open(h.Cluster, h)
		switch {
		case r.acceptByFlags(f, open):
			return true, nil
		case ask != nil && r.prompt.CanPrompt():
			return r.askAbout(ctx, ask, question.Harms(open), open)
		case len(f.Lose) > 0: // it has answered the question of a restore, before a later step has found this risk
			return false, r.refuse(question.Harms(open), open, "--"+LoseFlag+" "+h.Cluster)
		case len(open) == 1:
			return false, nil // the refusal of the operation says it all
		}
		return false, r.refuse(question.Harms(open), open, "")
	}
}

// acceptByFlags reports whether the command line accepts all of some risks, and then prints each once.
func (r *Risks) acceptByFlags(f Flags, open []provision.Harm) bool {
	if slices.ContainsFunc(open, func(h provision.Harm) bool { return !f.accepts(h) }) {
		return false
	}
	for _, h := range open {
		if !slices.Contains(r.reported, h) && r.io.Format != output.JSON {
			r.reported = append(r.reported, h)
			fmt.Fprintf(r.io.LockedErr(), "accepted: %s\n", h.Cause)
		}
	}
	return true
}

func (r *Risks) askAbout(ctx context.Context, ask asker, form question.Form, open []provision.Harm) (bool, error) {
	agreed, err := ask(ctx, form, prompt.Consent{})
	if agreed {
		r.answer(open)
	}
	return agreed, err
}

// refuse prints a form for a script. flag answers the question of that form, if it has one.
func (r *Risks) refuse(form question.Form, open []provision.Harm, flag string) error {
	if r.io.Format != output.JSON {
		fmt.Fprint(r.io.LockedErr(), r.io.Advice.Complete(form.Details+form.Text()))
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

// RefusedRisks is the field "risks" in the JSON form of the error.
func (e *risksError) RefusedRisks() []plan.Risk { return e.risks }

// acceptingFlags joins the flags of some risks, and another one. Each of them includes --yes.
func acceptingFlags(all []plan.Risk, other string) string {
	flags, codes := []string{other}, []string{}
	for _, r := range all {
		if code, byCode := strings.CutPrefix(r.Flag, "--"+RiskFlag+" "); !byCode && !slices.Contains(flags, r.Flag) {
			flags = append(flags, r.Flag)
		} else if byCode && !slices.Contains(codes, code) {
			codes = append(codes, code)
		}
	}
	if len(codes) > 0 {
		flags = append(flags, "--"+RiskFlag+" "+strings.Join(codes, ","))
	}
	return strings.Join(slices.DeleteFunc(flags, func(flag string) bool { return flag == "" || flag == "--yes" }), " ")
}
