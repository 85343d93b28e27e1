package prompt

import (
	"context"
	"fmt"

	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/usage"
)

// Consent is how a script answers a question: with a flag, which may have been given.
type Consent struct {
	Given bool
	Flag  string
	// Instead is a command that does less harm, if there is one.
	Instead string
}

// Ask shows a form, and asks unless a flag has answered.
func (p *Prompter) Ask(ctx context.Context, form question.Form, answer Consent) (bool, error) {
	text := form.Text()
	if !p.io.Brief(p.io.Err) {
		text = form.Details + text
	}
	if p.io.Format != output.JSON || !answer.Given && p.CanPrompt() {
		fmt.Fprint(p.io.Err, p.io.Advice.Complete(text))
	}
	switch {
	case answer.Given:
		return true, nil
	case !p.CanPrompt() && answer.Instead != "":
		return false, usage.Error(ErrNoTerminal, "run "+answer.Instead+", which loses less; to go on, run it on a terminal, or pass "+answer.Flag)
	case !p.CanPrompt():
		return false, usage.Error(ErrNoTerminal, "run it on a terminal, or pass "+answer.Flag)
	case form.Name == "":
		return p.AskYes(ctx, "Continue? [y/N] ")
	}
	typed, err := p.ReadLine(ctx, "Type the name of the cluster to continue: ")
	return err == nil && typed == form.Name, err
}
