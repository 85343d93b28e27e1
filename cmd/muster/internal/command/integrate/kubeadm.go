package integrate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/command/integrate/kubeadm"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision/inventory"
)

// kubeadmConfigOptions has the flags of muster kubeadm config, and what it works with.
type kubeadmConfigOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader

	version string
}

// NewKubeadmCommand returns the command muster kubeadm.
func NewKubeadmCommand(factory *cli.Factory) *cobra.Command {
	o := &kubeadmConfigOptions{io: factory.IO, inventory: factory.Inventory}
	cmd := &cobra.Command{
		Use:   "kubeadm",
		Short: "configure kubeadm to use the cluster",
		Long: `kubeadm prints the configuration and the scripts with which kubeadm uses this
cluster as its etcd. Printing them contacts no host.`,
		Example: "  muster kubeadm config",
		Args:    cli.NoArguments,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	config := &cobra.Command{
		Use:     "config",
		Short:   "print a kubeadm configuration that uses this cluster as etcd",
		Example: "  muster kubeadm config",
		Long: `config prints a ClusterConfiguration with which kubeadm uses this cluster as its
external etcd. Add the output to the file for kubeadm init --config.

muster apply installs the client files on the hosts under kubernetes.apiservers.
For other hosts, run muster certs export --for kube-apiserver DIR, and copy:

    ca.crt                            to /etc/kubernetes/pki/etcd
    apiserver-etcd-client.crt, .key   to /etc/kubernetes/pki

The output includes the clusters that share pki.dir and set
kubernetes.resources. A stacked cluster is an external etcd at 127.0.0.1, so
kubeadm leaves its static pod alone.`,
		Args: cli.NoArguments,
		RunE: func(*cobra.Command, []string) error { return o.run() },
	}
	config.Flags().StringVar(&o.version, "api-version", kubeadm.Versions()[0],
		"API version of kubeadm.k8s.io: "+strings.Join(kubeadm.Versions(), " or "))
	cmd.AddCommand(config)
	cmd.AddCommand(newProcedureCommands(factory)...)
	return cmd
}

func (o *kubeadmConfigOptions) run() error {
	if !slices.Contains(kubeadm.Versions(), o.version) {
		return usage.Error(fmt.Errorf("invalid --api-version %q", o.version), "use "+strings.Join(kubeadm.Versions(), " or "))
	}
	cluster, err := mainStore(o.inventory)
	if err != nil {
		return err
	}
	text, err := kubeadm.Config(cluster, o.version)
	if err != nil {
		return err
	}
	_, err = o.io.Out.Write(text)
	return err
}

// mainStore returns the cluster that kubeadm knows as its etcd.
func mainStore(loader *inventories.Loader) (*inventory.Cluster, error) {
	clusters, err := loader.LoadAll(inventory.WithoutSSH())
	if err != nil {
		return nil, err
	}
	return inventories.MainStore(clusters)
}
