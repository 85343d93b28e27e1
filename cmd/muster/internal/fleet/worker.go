package fleet

import (
	"context"

	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/provision"
	"muster/provision/inventory"
)

// Worker is what a routine prints through and runs its operations with, on one cluster.
type Worker struct {
	IO     *terminal.Streams
	Prompt *prompt.Prompter
	Errors *errortext.Printer
	Runner *operation.Runner
	// Reservation is what a routine that succeeds has left undone. Its verdict among several clusters says so.
	Reservation string
}

// workerFor returns a Worker for one of the clusters. It prints into a transcript, and leaves keys and prompts to the command.
func (f *Fleet) workerFor(c *inventory.Cluster, said *transcript) *Worker {
	streams := f.io.Redirected(transcriptWriter{said, false}, transcriptWriter{said, true}, f.inventory.Completer(true, c))
	one := &Worker{IO: streams, Prompt: prompt.New(streams, f.inventory.ReadsStdin), Errors: errortext.NewPrinter(streams)}
	one.Errors.Started = true
	one.Runner = operation.NewRunner(streams, one.Prompt, one.Errors)
	f.runner.ShareWith(one.Runner, func(ctx context.Context, flags operation.Flags, r progress.Reporter) provision.Options {
		return f.optionsWith(ctx, flags, r, c)
	})
	return one
}
