package setup

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision/simulated"
)

// practiceOptions has the flags of muster practice, and what it works with.
type practiceOptions struct {
	io     *terminal.Streams
	runner *operation.Runner

	cluster simulated.ClusterOptions
}

// NewPracticeCommand returns the command muster practice.
func NewPracticeCommand(factory *cli.Factory) *cobra.Command {
	o := &practiceOptions{io: factory.IO, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:   "practice --dir DIR",
		Short: "run simulated hosts until interrupted",
		Long: `practice starts simulated hosts below DIR, and prints the path of their
inventory for another terminal. The hosts keep their installation when you start
them again with the same DIR.`,
		Hidden: true,
		Args:   cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.run(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&o.cluster.Dir, "dir", "", "directory for the files of the hosts")
	cmd.Flags().IntVar(&o.cluster.Hosts, "hosts", 0, "number of hosts to start (default: as many as DIR has, or 3)")
	cmd.Flags().StringVar(&o.cluster.User, "user", "root", "SSH user; users other than root use sudo")
	cmd.Flags().BoolVar(&o.cluster.Stacked, "stacked", false, "run a kubelet on the hosts, for topology: stacked")
	return cmd
}

func (o *practiceOptions) run(ctx context.Context) error {
	if o.cluster.Dir == "" {
		return usage.Error(errors.New("--dir is missing"), "pass a directory for the hosts with --dir; it is created if necessary")
	}
	o.cluster.Log, o.cluster.Lenient = o.runner.Log, true
	hosts, err := simulated.StartCluster(o.cluster)
	if err != nil {
		return fmt.Errorf("start the simulated hosts: %w", err)
	}
	if _, err := fmt.Fprintln(o.io.Out, hosts.Inventory); err != nil {
		return errors.Join(err, hosts.Close())
	}
	<-ctx.Done()
	return hosts.Close()
}
