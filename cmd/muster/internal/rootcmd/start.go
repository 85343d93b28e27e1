package rootcmd

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

// rootOptions has the global flags that start turns into parts of the Factory. The others are fields of those parts.
type rootOptions struct {
	*cli.Factory

	json     bool
	logLevel string
	logFile  string
	// eventsFile receives the events, "-" for standard output.
	eventsFile string
}

// start checks the common flags and opens the log. It runs before every
// subcommand, after cobra has accepted the command line.
func (o *rootOptions) start(cmd *cobra.Command) error {
	command := cmd.CommandPath()
	switch formats := formatsOf(command); {
	case o.json:
		o.IO.Format = output.JSON
	case !slices.Contains(formats, o.IO.Format):
		return usage.Error(fmt.Errorf("invalid --output %q", o.IO.Format), "use "+english.WordSeries(formats, "or"))
	case o.IO.Format == output.Wide:
		o.IO.Format, o.IO.Wide = output.Plain, true
	}
	if !isEndless(cmd) && o.IO.CanShowWaits() && o.Prompt.CanAskSecret() {
		o.IO.ShowWaits(cmd.Context())
	}
	o.IO.FitLines(printsData(command))
	if o.Runner.ConnectTimeout <= 0 {
		return usage.Error(fmt.Errorf("invalid --connect-timeout %v", o.Runner.ConnectTimeout), "use a positive duration, for example 5s")
	}
	o.Runner.AwaitsBoot = meetsNewMachines(command)
	var level slog.Level
	if err := level.UnmarshalText([]byte(o.logLevel)); err != nil {
		return usage.Error(fmt.Errorf("invalid --log-level %q", o.logLevel), "use debug, info, warn or error")
	}
	if err := o.Runner.OpenLog(level, o.logFile); err != nil {
		return err
	}
	if err := o.Runner.Progress.OpenEvents(o.eventsFile, command); err != nil {
		return err
	}
	o.IO.OpenPrinter(!printsUsersText(command))
	o.Inventory.FindNames = func(clusters []*inventory.Cluster) error {
		ctx := cmd.Context()
		return provision.FindNames(ctx, strings.TrimPrefix(command, "muster "), clusters, o.Runner.Options(ctx, operation.Flags{}, nil))
	}
	o.Errors.Started = true
	return nil
}

// isEndless reports whether a command waits for a person or for new output, or leaves the terminal to another program.
func isEndless(cmd *cobra.Command) bool {
	repeats := cmd.Flags().Changed("watch") || cmd.Flags().Changed("every")
	return repeats || slices.Contains([]string{"ctl", "demo", "logs", "practice"}, cmd.Name())
}

// formatsOf returns the values of --output for a command.
func formatsOf(command string) []string {
	if command == "muster status" {
		return []string{output.Plain, output.Wide, output.JSON, output.YAML, output.HTML}
	}
	return []string{output.Plain, output.Wide, output.JSON}
}

// printsUsersText reports whether the results of a command have keys, logs or scripts. A command of muster in them is no advice.
func printsUsersText(command string) bool {
	return isOneOf(command, "backup diff", "backup history", "exec", "kubeadm", "logs", "top")
}

// printsData reports whether the standard output of a command may be copied into a file, or comes from another program.
func printsData(command string) bool {
	return printsUsersText(command) || isOneOf(command, "certs export", "completion", "ctl", "init")
}

func isOneOf(command string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(command, "muster "+name) })
}

// meetsNewMachines is false for the commands that have to answer quickly although a host is down.
func meetsNewMachines(command string) bool {
	return isOneOf(command, "apply", "doctor", "exec", "kubeadm", "plan", "recover", "replace", "restore", "trust")
}
