package main

import (
	"context"
	"fmt"
	"maps"
	"path"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/templates"
)

// kubeadmVersions are the supported versions of the kubeadm configuration, latest
// first.
func kubeadmVersions() []string { return []string{"v1beta4", "v1beta3"} }

func newKubeadmCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "kubeadm",
		Short: "configure kubeadm to use the cluster",
		Args:  noArguments,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	version, architecture, binaryDir := kubeadmVersions()[0], runtime.GOARCH, ""
	config := &cobra.Command{
		Use:   "config",
		Short: "print a kubeadm configuration that uses this cluster as etcd",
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

For a stacked cluster, config writes the image of muster and the flags in the
inventory, so that kubeadm generates the same manifest as muster. The image name
depends on the programs, and therefore on the architecture of the hosts.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.kubeadmConfig(cmd.Context(), version, architecture, binaryDir)
		},
	}
	config.Flags().StringVar(&binaryDir, "binary-dir", "", "for a stacked cluster: directory of the installed programs")
	config.Flags().StringVar(&architecture, "arch", architecture, "for a stacked cluster: architecture of the hosts, amd64 or arm64")
	config.Flags().StringVar(&version, "api-version", version, "API version of kubeadm.k8s.io: "+strings.Join(kubeadmVersions(), " or "))
	cmd.AddCommand(config)
	return cmd
}

func (a *app) kubeadmConfig(ctx context.Context, version, architecture, binaryDir string) error {
	if !slices.Contains(kubeadmVersions(), version) {
		return usage.Error(fmt.Errorf("invalid --api-version %q", version), "use "+strings.Join(kubeadmVersions(), " or "))
	}
	clusters, err := a.loadInventories()
	if err != nil {
		return err
	}
	cluster, err := inventories.MainStore(clusters)
	if err != nil {
		return err
	}
	config := templates.KubeadmConfig{APIVersion: version, Endpoints: clientURLs(cluster)}
	if cluster.Topology == inventory.Stacked {
		if config.Local, err = a.localEtcd(ctx, cluster, architecture, binaryDir); err != nil {
			return err
		}
	}
	for _, sibling := range cluster.Siblings() {
		for _, resource := range sibling.Resources() {
			config.Overrides = append(config.Overrides, templates.EtcdOverride{Resource: resource, Endpoints: clientURLs(sibling)})
		}
	}
	text, err := config.Render()
	if err != nil {
		return err
	}
	_, err = a.out.Write(text)
	return err
}

func (a *app) localEtcd(ctx context.Context, cluster *inventory.Cluster, architecture, binaryDir string) (*templates.KubeadmLocalEtcd, error) {
	if !slices.Contains(provision.ImageArchitectures(), architecture) {
		return nil, usage.Error(fmt.Errorf("invalid --arch %q", architecture), "use "+strings.Join(provision.ImageArchitectures(), " or "))
	}
	name, err := provision.ImageName(ctx, provision.Options{BinaryDir: binaryDir, Reporter: a.newReporter(nil)}, cluster.Server.Binary, architecture)
	if err != nil {
		return nil, err
	}
	repository, tag, _ := strings.Cut(name, ":")
	local := &templates.KubeadmLocalEtcd{
		ImageRepository: path.Dir(repository), ImageTag: tag, DataDir: cluster.Server.DataDir, ExtraSANs: cluster.PKI.ExtraSANs,
	}
	for _, flag := range slices.Sorted(maps.Keys(cluster.Server.Flags)) {
		local.Args = append(local.Args, templates.Argument{Flag: flag, Value: cluster.Server.Flags[flag]})
	}
	return local, nil
}

func clientURLs(c *inventory.Cluster) []string {
	urls := make([]string, len(c.Hosts))
	for i, h := range c.Hosts {
		urls[i] = h.ClientURL()
	}
	return urls
}
