// Package prompt asks the operator for confirmations and secrets.
package prompt

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"muster/cmd/muster/internal/ui/terminal"
)

// Prompter asks the questions of one command line.
type Prompter struct {
	// Question is locked during a prompt, and for reading while progress is reported.
	Question sync.RWMutex

	io         *terminal.Streams
	stdinTaken func() bool
	// answers are the waits for the operator at the questions.
	answers []answerTime
}

// New returns a Prompter on the streams. stdinTaken reports whether the standard input is the inventory.
func New(streams *terminal.Streams, stdinTaken func() bool) *Prompter {
	return &Prompter{io: streams, stdinTaken: stdinTaken}
}

// CanPrompt reports whether muster can ask questions: standard input must be a
// terminal and not the inventory.
func (p *Prompter) CanPrompt() bool {
	f, ok := p.io.In.(*os.File)
	return ok && !p.stdinTaken() && term.IsTerminal(int(f.Fd()))
}

// AskYes asks a question. Every answer other than y or yes is a no.
func (p *Prompter) AskYes(ctx context.Context, question string) (bool, error) {
	text, err := p.ReadLine(ctx, question)
	return strings.EqualFold(text, "y") || strings.EqualFold(text, "yes"), err
}

// ReadLine asks a question on standard error and reads the answer from standard input.
func (p *Prompter) ReadLine(ctx context.Context, question string) (string, error) {
	fmt.Fprint(p.io.Err, question)
	defer p.io.Wait.Reset() // the answer has ended the line
	defer func(asked time.Time) { p.answers = append(p.answers, answerTime{asked, time.Now()}) }(time.Now())
	text, err := answer(ctx, func() (string, error) { return bufio.NewReader(p.io.In).ReadString('\n') })
	if err != nil {
		fmt.Fprintln(p.io.Err)
		return "", fmt.Errorf("read the answer: %w", err)
	}
	return strings.TrimSpace(text), nil
}

// answer returns what ask returns, or an error when the context ends first. A
// read from the terminal cannot be interrupted, so its goroutine keeps waiting.
func answer[T any](ctx context.Context, ask func() (T, error)) (T, error) {
	type reply struct {
		value T
		err   error
	}
	replies := make(chan reply, 1)
	go func() {
		value, err := ask()
		replies <- reply{value, err}
	}()
	select {
	case r := <-replies:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, context.Cause(ctx)
	}
}

type answerTime struct{ asked, answered time.Time }

// Worked is the time of an operation that has just ended, without that at its questions.
func (p *Prompter) Worked(elapsed time.Duration) time.Duration {
	begun := time.Now().Add(-elapsed)
	for _, t := range p.answers {
		if t.answered.After(begun) { // an earlier question, as between the phases of rotate-ca, is not in elapsed
			elapsed -= t.answered.Sub(t.asked)
		}
	}
	return max(elapsed, 0).Round(10 * time.Millisecond)
}

// ErrDeclined is returned when the operator does not confirm.
var ErrDeclined = errors.New("not confirmed; nothing was changed")

// ErrNoTerminal is the cause when a command needs a confirmation and cannot ask
// for it.
var ErrNoTerminal = errors.New("muster asks for confirmation, but standard input is not a terminal")
