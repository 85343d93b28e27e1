// Package rootcmd builds the command muster from the groups of commands, reads the global flags and runs a command line.
package rootcmd

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"muster/cmd/internal/flaghelp"
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/command/backup"
	"muster/cmd/muster/internal/command/certs"
	"muster/cmd/muster/internal/command/inspect"
	"muster/cmd/muster/internal/command/integrate"
	"muster/cmd/muster/internal/command/repair"
	"muster/cmd/muster/internal/command/setup"
	"muster/cmd/muster/internal/command/takedown"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/output"
	"muster/provision/remote"
)

// Main runs the command line of this process until it ends or is interrupted, and returns the exit code.
func Main() int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	context.AfterFunc(ctx, stop) // a second interrupt ends the process at once
	return Run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
}

// Run executes one command line, prints its errors and returns its exit code.
func Run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	factory := cli.NewFactory(in, out, errOut)
	defer factory.Close()
	root := New(factory)
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	factory.Errors.Command, err = cmd, suggest(cmd, args, factory.Errors.Started, err)
	if errors.Is(err, errortext.ErrDrift) {
		factory.Runner.Progress.CloseEvents(nil)
		return errortext.ExitDrift
	}
	factory.Runner.Progress.CloseEvents(err)
	code := factory.Errors.Report(err)
	if code == errortext.ExitUsage && cmd.Name() == "plan" { // plan exits with 2 when there are changes
		code = errortext.ExitFailed
	}
	return code
}

// New returns the command muster with all its subcommands.
func New(factory *cli.Factory) *cobra.Command {
	o := &rootOptions{Factory: factory}
	root := &cobra.Command{
		Use:     "muster",
		Short:   "install and operate etcd for Kubernetes",
		Example: "  muster init root@10.240.0.10 root@10.240.0.11 root@10.240.0.12\n  muster apply\n  muster status",
		Long: `muster installs and operates etcd for Kubernetes over SSH, from one YAML
inventory. The hosts run either musterd, its own etcd-compatible server, or
upstream etcd.

exit codes: 0 ok, 1 failed, 2 usage or invalid inventory; plan: 2 changes due`,
		Version:            thisBuild().String(),
		DisableSuggestions: true, // suggest has them
		SilenceErrors:      true,
		SilenceUsage:       true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if identity := cmd.Flags().Lookup("identity"); identity != nil {
				_ = identity.Value.Set(factory.Runner.Credentials.Pipes.Path(identity.Value.String())) // it takes any string
			}
			return o.start(cmd)
		},
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetIn(factory.IO.In)
	root.SetOut(factory.IO.Out)
	root.SetErr(factory.IO.Err)

	flags := root.PersistentFlags()
	flags.StringArrayVarP(&factory.Inventory.Files, "file", "f", []string{inventories.DefaultFile},
		`inventory file, or directory of inventory files; "-" reads standard input; can be repeated`)
	flags.StringSliceVar(&factory.Inventory.Selected, "cluster", nil,
		"names of the clusters to work on, if the inventory has several (default all)")
	flags.StringVarP(&factory.IO.Format, "output", "o", output.Plain,
		`output format: "text" or "json"; "wide" for all details; "yaml" and "html" for status`)
	flags.BoolVar(&o.json, "json", false, "same as --output json")
	flags.StringVar(&o.logLevel, "log-level", "warn", "minimum severity of the log messages to print: debug, info, warn or error")
	flags.StringVar(&o.logFile, "log-file", "", "append all log messages, including debug, to this file as JSON lines")
	flags.StringVar(&o.eventsFile, "events", "", `append the events of the command to this file as JSON lines; "-" writes to standard output`)
	flags.StringVar(&factory.Runner.Credentials.CAIdentity, "ca-identity", "",
		"age identity or private SSH key that decrypts the certificate directory (environment: MUSTER_CA_IDENTITY)")
	flags.Var(cli.NewDuration(&factory.Runner.ConnectTimeout, remote.DefaultConnectTimeout), "connect-timeout",
		"SSH connection timeout per host")
	flags.Var(cli.NewDuration(&factory.Runner.LockTimeout, 0), "lock-timeout",
		"how long to wait for another muster command that has locked the hosts")
	flags.StringVar(&factory.Runner.Reason, "reason", "",
		"text for the record of the operation, such as a commit or a ticket (environment: MUSTER_REASON)")
	flags.BoolVar(&factory.IO.NoColor, "no-color", false, "disable colors (environment: NO_COLOR)")

	addCommands(root, factory)
	acceptYes(root)
	completions{factory.Inventory}.addTo(root)
	wrapHelp(root)
	flaghelp.BareSwitches(root)
	factory.Inventory.Root, factory.IO.Advice.Root = root, root
	return root
}

// addCommands groups the subcommands by purpose. cobra sorts each group.
func addCommands(root *cobra.Command, factory *cli.Factory) {
	group := func(title string, commands ...func(*cli.Factory) *cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, construct := range commands {
			cmd := construct(factory)
			cmd.GroupID = title
			root.AddCommand(cmd)
		}
	}
	group("Set up and change", setup.NewInitCommand, setup.NewValidateCommand, setup.NewTrustCommand, setup.NewPlanCommand,
		setup.NewApplyCommand, setup.NewAdoptCommand, certs.NewCertsCommand, setup.NewDemoCommand, setup.NewPracticeCommand)
	group("Inspect (after an accident, start with status)", inspect.NewStatusCommand, inspect.NewDoctorCommand, inspect.NewLogsCommand,
		inspect.NewTopCommand, inspect.NewCtlCommand, inspect.NewExecCommand)
	group("Repair", repair.NewReplaceCommand, repair.NewRecoverCommand, repair.NewHealCommand)
	group("Back up and restore", backup.NewBackupCommand, backup.NewRestoreCommand)
	group("Take down", takedown.NewRemoveCommand, takedown.NewResetCommand)
	group("Integrate", integrate.NewKubeadmCommand, integrate.NewImageCommand, integrate.NewMonitoringCommand)
	root.AddCommand(newManCommand(factory), newVersionCommand(factory))
}

// acceptYes lets a script pass --yes to every command that changes something, also to one that has no such question.
func acceptYes(root *cobra.Command) {
	for _, name := range []string{
		"backup", "certs csr", "certs decrypt-key", "certs encrypt-key", "certs export", "certs recover", "certs renew",
		"heal", "image", "init", "recover",
	} {
		cmd, _, _ := root.Find(strings.Fields(name))
		cmd.Flags().BoolP("yes", "y", false, "")
		cmd.Flag("yes").Hidden = true
	}
}
