package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	upstream "go.etcd.io/etcd/etcdctl/v3/ctlv3/command"

	"muster/kvserver/hint"
)

// clientGroups returns the commands of etcd's client that have subcommands. Its own tree is private.
func clientGroups() *cobra.Command {
	root := &cobra.Command{Use: "etcdctl"}
	acceptClientFlags(root)
	snapshot := upstream.NewSnapshotCommand()
	snapshot.AddCommand(&cobra.Command{Use: "restore"}, &cobra.Command{Use: "status"})
	root.AddCommand(snapshot, upstream.NewAlarmCommand(), upstream.NewAuthCommand(), upstream.NewCheckCommand(), upstream.NewDowngradeCommand(),
		upstream.NewEndpointCommand(), upstream.NewLeaseCommand(), upstream.NewMemberCommand(), upstream.NewRoleCommand(), upstream.NewUserCommand())
	return root
}

// acceptClientFlags adds the flags of a connection, which scripts pass to every command, without an effect.
func acceptClientFlags(root *cobra.Command) {
	flags := root.PersistentFlags()
	for name := range strings.FieldsSeq("endpoints cacert cert key user password dial-timeout command-timeout keepalive-time keepalive-timeout discovery-srv discovery-srv-name") {
		flags.String(name, "", "")
		flags.Lookup(name).Hidden = true
	}
	for name := range strings.FieldsSeq("debug hex insecure-discovery insecure-transport insecure-skip-tls-verify") {
		flags.Bool(name, false, "")
		flags.Lookup(name).Hidden = true
	}
}

// isSnapshotTool reports whether the arguments name one of the two commands that etcdctl had up to
// version 3.5, and that now only etcdutl has.
func isSnapshotTool(args []string) bool {
	cmd, _, err := clientGroups().Find(args)
	return err == nil && slices.Contains([]string{"etcdctl snapshot restore", "etcdctl snapshot status"}, cmd.CommandPath())
}

// checkSubcommand refuses an unknown subcommand, for which cobra prints the help and succeeds.
func checkSubcommand(root *cobra.Command, args []string) error {
	cmd, rest, err := root.Find(args)
	if err == nil && cmd != root && cmd.HasSubCommands() {
		cmd.FParseErrWhitelist.UnknownFlags = true
		cmd.InitDefaultHelpFlag()
		if cmd.ParseFlags(rest) == nil && cmd.Flags().NArg() > 0 && !cmd.Flag("help").Changed {
			var names []string
			for _, known := range cmd.Commands() {
				names = append(names, known.Name())
			}
			return hint.Add(fmt.Errorf("unknown command %q for %q", cmd.Flags().Arg(0), cmd.CommandPath()), "use one of %s", strings.Join(names, ", "))
		}
	}
	return nil
}
