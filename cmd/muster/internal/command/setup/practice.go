package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/usage"
	"muster/provision/simulated"
)

func newPracticeCommand(a *app) *cobra.Command {
	var opts simulated.ClusterOptions
	cmd := &cobra.Command{
		Use:   "practice --dir DIR",
		Short: "run simulated hosts until interrupted",
		Long: `practice starts simulated hosts: SSH servers in this process, on loopback
addresses, each with its own files and units below DIR. It prints the path of an
inventory of them, for use in another terminal:

    muster apply --file DIR/inventory.yaml

When started again with the same DIR, the hosts still have what was installed on
them.`,
		Hidden: true,
		Args:   noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			opts.Log, opts.Lenient = a.log, true
			return a.practice(cmd.Context(), opts)
		},
	}
	cmd.Flags().StringVar(&opts.Dir, "dir", "", "directory for the files of the hosts")
	cmd.Flags().IntVar(&opts.Hosts, "hosts", 0, "number of hosts to start (default: as many as DIR has, or 3)")
	cmd.Flags().StringVar(&opts.User, "user", "root", "SSH user; users other than root use sudo")
	cmd.Flags().BoolVar(&opts.Stacked, "stacked", false, "run a kubelet on the hosts, for topology: stacked")
	return cmd
}

func (a *app) practice(ctx context.Context, opts simulated.ClusterOptions) error {
	if opts.Dir == "" {
		return usage.Error(errors.New("--dir is missing"), "pass a directory for the hosts with --dir; it is created if necessary")
	}
	hosts, err := simulated.StartCluster(opts)
	if err != nil {
		return fmt.Errorf("start the simulated hosts: %w", err)
	}
	if _, err := fmt.Fprintln(a.out, hosts.Inventory); err != nil {
		return errors.Join(err, hosts.Close())
	}
	<-ctx.Done()
	return hosts.Close()
}
