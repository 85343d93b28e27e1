package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision/hint"
	"muster/provision/inventory"
)

// initOptions has the flags of muster init, and what it works with.
type initOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader

	starter inventories.Starter
	from    string
}

// NewInitCommand returns the command muster init.
func NewInitCommand(factory *cli.Factory) *cobra.Command {
	o := &initOptions{io: factory.IO, inventory: factory.Inventory}
	cmd := &cobra.Command{
		Use:   "init [user@]address[:port]...",
		Short: "write a starter inventory",
		Long: `init writes an inventory of the given hosts, or of the etcd hosts in an Ansible
or Kubespray inventory. It contacts no host and never overwrites a file.

The output goes to --file; "-" is standard output. A port is the SSH port, and
an IPv6 address before it needs brackets. The inventory sets a quota of 8 GiB
and a daily snapshot. With --server-binary and --backup-to, the hosts upload an
hourly snapshot, because etcd writes no continuous backup.`,
		Example: `  muster init root@10.240.0.10 root@10.240.0.11 root@10.240.0.12
  muster init --topology stacked --backup-to s3://backups/prod root@10.240.0.10
  muster init --server-binary ./etcd --backup-to s3://etcd/prod root@10.240.0.10
  muster init --from inventory/prod/hosts.ini
  muster init -f lab.yaml --cluster lab admin@[2001:db8::10]:2222`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && o.from != "" {
				return usage.Error(errors.New("init takes either hosts or --from"), "omit one of them")
			}
			if len(args) == 0 && o.from == "" {
				return usage.Error(errors.New("init needs at least one host"), "run "+cmd.UseLine())
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			o.starter.Hosts = strings.FieldsFunc(strings.Join(args, ","), func(r rune) bool { return r == ',' })
			return o.run()
		},
	}
	cmd.Flags().StringVar(&o.from, "from", "", "read the etcd hosts from this Ansible or Kubespray inventory `file`, in INI or YAML")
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
	if err := o.importHosts(); err != nil {
		return err
	}
	if len(o.starter.Hosts)+len(o.starter.Imported) == 0 {
		return usage.Error(errors.New("the list of hosts is empty"), "pass each host as [user@]address[:port]")
	}
	text, err := o.starter.Render()
	if err != nil {
		return err
	}
	file, err := o.inventory.OneFile()
	if err != nil {
		return err
	}
	summary, warnings := o.starter.Understood()
	for _, warning := range warnings {
		fmt.Fprintln(o.io.Err, "warning: "+warning)
	}
	if file == inventories.StandardInput {
		_, err := o.io.Out.Write(text)
		return err
	}
	if isRedirectedTo(o.io.Out, file) {
		_, err = o.io.Out.Write(text)
	} else {
		err = inventories.WriteNew(file, text)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(o.io.Err, "wrote %s\n%s\n", file, summary)
	if o.from != "" {
		fmt.Fprintln(o.io.Err, "only the etcd hosts were converted; list the control-plane nodes under kubernetes.apiservers")
		fmt.Fprintln(o.io.Err, "if etcd already runs on these hosts, follow docs/adopt.md instead of the next step")
	}
	if strings.Contains(o.starter.BackupTo, "://") {
		fmt.Fprintln(o.io.Err, "first set backup.endpoint and backup.credentials there, unless the hosts have a role on AWS")
	}
	fmt.Fprintf(o.io.Err, "next: %s\n", o.inventory.Completer(false).Complete("muster apply"))
	return nil
}

// isRedirectedTo reports whether the shell has just created the file for the output, as in muster init HOST >muster.yaml.
func isRedirectedTo(out io.Writer, file string) bool {
	stream, isFile := terminal.Raw(out).(*os.File)
	if !isFile {
		return false
	}
	opened, openedErr := stream.Stat()
	named, namedErr := os.Stat(file)
	return openedErr == nil && namedErr == nil && os.SameFile(opened, named) && named.Size() == 0
}

func (o *initOptions) importHosts() error {
	if o.from == "" {
		return nil
	}
	file, err := os.Open(o.from)
	if err == nil {
		defer file.Close()
		o.starter.Imported, err = inventory.HostsOfAnsible(file)
	}
	if err != nil {
		return usage.Error(fmt.Errorf("convert %s: %w", o.from, err), cmp.Or(hint.Of(err), "pass the inventory file of Ansible with --from"))
	}
	for _, name := range []string{"group_vars", "host_vars"} {
		dir := filepath.Join(filepath.Dir(o.from), name)
		if _, err := os.Stat(dir); err == nil {
			fmt.Fprintf(o.io.Err, "warning: %s is not read; if it sets addresses or logins, convert the output of "+
				"ansible-inventory --list --yaml instead\n", dir)
		}
	}
	return nil
}
