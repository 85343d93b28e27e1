// Package cli has the Factory that every command gets, and the kinds of flags that commands of several groups share.
package cli

import (
	"io"

	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/terminal"
)

// Factory is what a command gets. Each command copies the parts that it needs into its options.
// The root command completes them from the global flags before the command runs.
type Factory struct {
	IO        *terminal.Streams
	Prompt    *prompt.Prompter
	Errors    *errortext.Printer
	Inventory *inventories.Loader
	// Runner runs an operation on one cluster, and Fleet on all that are selected.
	Runner *operation.Runner
	Fleet  *fleet.Runner
}

// NewFactory returns the Factory for one command line on three standard streams.
func NewFactory(in io.Reader, out, errOut io.Writer) *Factory {
	f := &Factory{IO: terminal.New(in, out, errOut)}
	f.Prompt = prompt.New(f.IO, func() bool { return f.Inventory.ReadsStdin() })
	f.Errors = errortext.NewPrinter(f.IO)
	f.Inventory = inventories.NewLoader(f.IO, f.Prompt)
	f.Runner = operation.NewRunner(f.IO, f.Prompt, f.Errors)
	f.Fleet = fleet.NewRunner(f.Inventory, fleet.Worker{IO: f.IO, Prompt: f.Prompt, Errors: f.Errors, Runner: f.Runner})
	return f
}

// Close releases what the command has opened.
func (f *Factory) Close() {
	f.IO.Close()
	f.Inventory.Close()
	f.Runner.Close()
}
