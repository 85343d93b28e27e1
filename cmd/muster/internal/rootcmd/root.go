package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"muster/provision/remote"
)

// streams are the three standard streams of a process.
type streams struct {
	in  io.Reader
	out io.Writer
	err io.Writer
}

// run executes one command line, prints its errors and returns its exit code.
func run(ctx context.Context, args []string, std streams) int {
	a := &app{in: std.in, out: textWriter{out: std.out}}
	a.err = a.fit(std.err)
	defer a.close()
	root := newRootCommand(a)
	a.root, a.advice.Root = root, root
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	a.command, err = cmd, suggestFlag(cmd, suggest(root, err))
	if errors.Is(err, errDrift) {
		a.events.end(nil)
		return exitDrift
	}
	a.events.end(err)
	code := a.report(err)
	if code == exitUsage && cmd.Name() == planName { // plan exits with 2 when there are changes
		code = exitFailed
	}
	return code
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

// addCommands groups the subcommands by purpose. cobra sorts each group.
func addCommands(root *cobra.Command, a *app) {
	group := func(title string, commands ...func(*app) *cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, construct := range commands {
			cmd := construct(a)
			cmd.GroupID = title
			root.AddCommand(cmd)
		}
	}
	group("Set up and change", newInitCommand, newValidateCommand, newTrustCommand, newPlanCommand, newApplyCommand, newAdoptCommand, newCertsCommand, newDemoCommand, newPracticeCommand)
	group("Inspect (after an accident, start with status)", newStatusCommand, newDoctorCommand, newLogsCommand, newTopCommand, newCtlCommand, newExecCommand)
	group("Repair", newReplaceCommand, newRecoverCommand, newHealCommand)
	group("Back up and restore", newBackupCommand, newRestoreCommand)
	group("Take down", newRemoveCommand, newResetCommand)
	group("Integrate", newKubeadmCommand, newImageCommand, newMonitoringCommand)
	root.AddCommand(newManCommand(a), newVersionCommand(a))
}

func newRootCommand(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "muster",
		Short: "install and operate an etcd-compatible cluster",
		Long: `muster installs and operates an etcd-compatible key-value cluster. It reads a
YAML inventory of the hosts, connects to each of them over SSH, installs
the server with its own CA and certificates, starts it, and verifies that every
member is healthy.

    muster init root@10.240.0.10 root@10.240.0.11 root@10.240.0.12
    muster apply

exit codes: 0 ok, 1 failed, 2 usage or invalid inventory; plan: 2 changes due`,
		Version:                    thisBuild().String(),
		DisableSuggestions:         true, // suggest has them
		SuggestionsMinimumDistance: 2,
		SilenceErrors:              true,
		SilenceUsage:               true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if identity := cmd.Flags().Lookup("identity"); identity != nil {
				_ = identity.Value.Set(a.pipes.path(identity.Value.String())) // it takes any string
			}
			return a.start(cmd)
		},
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.err)

	flags := root.PersistentFlags()
	flags.StringArrayVarP(&a.files, "file", "f", []string{defaultInventory}, `inventory file, or directory of inventory files; "-" reads standard input; can be repeated`)
	flags.StringSliceVar(&a.selected, "cluster", nil, "names of the clusters to work on, if the inventory has several (default all)")
	flags.StringVarP(&a.output, "output", "o", outputText,
		`output format: "text" or "json"; "wide" for all details; "yaml" and "html" for status`)
	flags.BoolVar(&a.json, "json", false, "same as --output json")
	flags.StringVar(&a.logLevel, "log-level", "warn", "minimum severity of the log messages to print: debug, info, warn or error")
	flags.StringVar(&a.logFile, "log-file", "", "append all log messages, including debug, to this file as JSON lines")
	flags.StringVar(&a.eventsFile, "events", "", `append the events of the command to this file as JSON lines; "-" writes to standard output`)
	flags.StringVar(&a.caIdentity, "ca-identity", "", "age identity or private SSH key that decrypts the certificate directory (environment: MUSTER_CA_IDENTITY)")
	flags.Var(newDuration(&a.connectTimeout, remote.DefaultConnectTimeout), "connect-timeout", "SSH connection timeout per host")
	flags.BoolVar(&a.noColor, "no-color", false, "disable colors (environment: NO_COLOR)")

	addCommands(root, a)
	acceptYes(root)
	a.addCompletions(root)
	wrapHelp(root)
	return root
}

// noArguments is cobra.NoArgs with a clearer error.
func noArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return fmt.Errorf("%s takes no arguments, got %q", cmd.CommandPath(), args[0])
}
