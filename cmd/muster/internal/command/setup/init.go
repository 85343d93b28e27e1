package setup

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
)

// initOptions has the flags of muster init, and what it works with.
type initOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader

	starter inventories.Starter
}

// NewInitCommand returns the command muster init.
func NewInitCommand(factory *cli.Factory) *cobra.Command {
	o := &initOptions{io: factory.IO, inventory: factory.Inventory}
	cmd := &cobra.Command{
		Use:   "init [user@]address[:port]...",
		Short: "write a starter inventory",
		Long: `init writes an inventory of the given hosts to the file given with --file, or to
standard output with "--file -". It never overwrites a file and contacts no host.
Put an IPv6 address in brackets if a port follows. The inventory sets a quota of
8 GiB for the data. By default, every host saves a daily snapshot.

With --server-binary the hosts run that etcd. It writes no continuous backup, so with
--backup-to the hosts save a snapshot every hour, and send it there.`,
		Example: `  muster init root@10.240.0.10 root@10.240.0.11 root@10.240.0.12
  muster init --topology stacked --backup-to s3://backups/prod root@10.240.0.10
  muster init --server-binary ./etcd --backup-to s3://etcd/prod root@10.240.0.10
  muster init -f lab.yaml --cluster lab admin@[2001:db8::10]:2222`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage.Error(errors.New("init needs at least one host"), "run "+cmd.UseLine())
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			o.starter.Hosts = args
			return o.run()
		},
	}
	cmd.Flags().StringVar(&o.starter.Name, "cluster", "prod", "name of the cluster")
	cmd.Flags().StringVar(&o.starter.IdentityFile, "identity-file", "", "SSH private key file")
	cmd.Flags().StringVar(&o.starter.Topology, "topology", "",
		"external (systemd runs the members; the default) or stacked (static pods on the control plane)")
	cmd.Flags().StringSliceVar(&o.starter.APIServers, "apiserver", nil,
		"machine that runs a kube-apiserver, as [user@]address[:SSH port]; can be repeated")
	cmd.Flags().StringVar(&o.starter.BackupTo, "backup-to", "",
		"backup location: s3://BUCKET/PREFIX, or in the external topology a directory that all hosts share")
	cmd.Flags().StringVar(&o.starter.ServerBinary, "server-binary", "", "etcd for Linux that the hosts run instead of musterd")
	return cmd
}

func (o *initOptions) run() error {
	text, err := o.starter.Render()
	if err != nil {
		return err
	}
	file, err := o.inventory.OneFile()
	if err != nil {
		return err
	}
	if file == inventories.StandardInput {
		_, err := o.io.Out.Write(text)
		return err
	}
	if err := inventories.WriteNew(file, text); err != nil {
		return err
	}
	fmt.Fprintf(o.io.Err, "wrote %s\n", file)
	if strings.Contains(o.starter.BackupTo, "://") {
		fmt.Fprintln(o.io.Err, "first set backup.endpoint and backup.credentials there, unless the hosts have a role on AWS")
	}
	fmt.Fprintf(o.io.Err, "next: %s\n", o.inventory.Completer(false).Complete("muster apply"))
	return nil
}
