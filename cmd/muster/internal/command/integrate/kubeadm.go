package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/kubeadm"
	"muster/cmd/muster/internal/usage"
	"muster/provision/inventory"
)

// kubeadmVersions are the supported versions of the kubeadm configuration, latest
// first.
func kubeadmVersions() []string { return []string{"v1beta4", "v1beta3"} }

func newKubeadmCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "kubeadm",
		Short:   "configure kubeadm to use the cluster",
		Example: "  muster kubeadm config",
		Args:    noArguments,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	version := kubeadmVersions()[0]
	config := &cobra.Command{
		Use:     "config",
		Short:   "print a kubeadm configuration that uses this cluster as etcd",
		Example: "  muster kubeadm config",
		Long: `config prints a ClusterConfiguration with which kubeadm uses this cluster as its
etcd. It only reads the inventory. Add the output to the file for
kubeadm init --config.

Every control-plane host also needs three files, which

    muster certs export --for kube-apiserver DIR

writes to DIR:

    ca.crt                            to /etc/kubernetes/pki/etcd
    apiserver-etcd-client.crt, .key   to /etc/kubernetes/pki, where ca.crt is the
                                      Kubernetes CA

If the inventory lists the control-plane hosts under kubernetes.apiservers, muster
apply copies the files there.

The inventory can have more clusters with the same pki.dir, each for some
resources (kubernetes: {resources: [events]}). config then also configures them
in the kube-apiserver.

A stacked cluster is an external etcd to kubeadm, too, at 127.0.0.1. kubeadm then
leaves the static pod of the member alone.`,
		Args: noArguments,
		RunE: func(*cobra.Command, []string) error { return a.kubeadmConfig(version) },
	}
	config.Flags().StringVar(&version, "api-version", version, "API version of kubeadm.k8s.io: "+strings.Join(kubeadmVersions(), " or "))
	cmd.AddCommand(config)
	cmd.AddCommand(newProcedureCommands(a)...)
	return cmd
}

func (a *app) kubeadmConfig(version string) error {
	if !slices.Contains(kubeadmVersions(), version) {
		return usage.Error(fmt.Errorf("invalid --api-version %q", version), "use "+strings.Join(kubeadmVersions(), " or "))
	}
	cluster, err := a.mainStore()
	if err != nil {
		return err
	}
	text, err := kubeadm.Config(cluster, version)
	if err != nil {
		return err
	}
	_, err = a.out.Write(text)
	return err
}

// mainStore returns the cluster that kubeadm knows as its etcd.
func (a *app) mainStore() (*inventory.Cluster, error) {
	clusters, err := a.loadInventories(inventory.WithoutSSH())
	if err != nil {
		return nil, err
	}
	return inventories.MainStore(clusters)
}
