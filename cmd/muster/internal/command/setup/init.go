package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/usage"
)

func newInitCommand(a *app) *cobra.Command {
	var starter inventories.Starter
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
			starter.Hosts = args
			return a.init(starter)
		},
	}
	cmd.Flags().StringVar(&starter.Name, "cluster", "prod", "name of the cluster")
	cmd.Flags().StringVar(&starter.IdentityFile, "identity-file", "", "SSH private key file")
	cmd.Flags().StringVar(&starter.Topology, "topology", "", "external (systemd runs the members; the default) or stacked (static pods on the control plane)")
	cmd.Flags().StringSliceVar(&starter.APIServers, "apiserver", nil, "machine that runs a kube-apiserver, as [user@]address[:SSH port]; can be repeated")
	cmd.Flags().StringVar(&starter.BackupTo, "backup-to", "",
		"backup location: s3://BUCKET/PREFIX, or in the external topology a directory that all hosts share")
	cmd.Flags().StringVar(&starter.ServerBinary, "server-binary", "", "etcd for Linux that the hosts run instead of musterd")
	return cmd
}

func (a *app) init(starter inventories.Starter) error {
	text, err := starter.Render()
	if err != nil {
		return err
	}
	file, err := a.oneFile()
	if err != nil {
		return err
	}
	if file == standardInput {
		_, err := a.out.Write(text)
		return err
	}
	if err := inventories.WriteNew(file, text); err != nil {
		return err
	}
	fmt.Fprintf(a.err, "wrote %s\n", file)
	if strings.Contains(starter.BackupTo, "://") {
		fmt.Fprintln(a.err, "first set backup.endpoint and backup.credentials there, unless the hosts have a role on AWS")
	}
	fmt.Fprintf(a.err, "next: %s\n", a.completer(false).Complete("muster apply"))
	return nil
}
