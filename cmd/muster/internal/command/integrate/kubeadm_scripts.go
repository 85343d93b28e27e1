package integrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/command/integrate/kubeadm"
	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

func newProcedureCommands(factory *cli.Factory) []*cobra.Command {
	return []*cobra.Command{
		newKubeadmInitCommand(factory),
		newKubeadmJoinCommand(factory),
		newKubeadmUpgradeCommand(factory),
		newScriptCommand(factory, keyless(kubeadm.ControlPlane.Reset), "reset HOST", "remove a control-plane node",
			`In a stacked cluster the script also removes the member of HOST and deletes its data.
Remove HOST from the inventory afterwards.`),
	}
}

func newKubeadmInitCommand(factory *cli.Factory) *cobra.Command {
	var restore bool
	script := func(ctx context.Context, cluster *inventory.Cluster, plane kubeadm.ControlPlane, file string) (string, error) {
		saved, err := provision.SavedKeys(cluster, factory.Runner.Certificates(ctx, cluster))
		if err != nil && !errors.Is(err, provision.ErrNoSavedKeys) {
			return "", err
		}
		return plane.Init(file, saved, restore)
	}
	cmd := newScriptCommand(factory, script, "init FILE", "create the first control-plane node",
		`FILE is your configuration for kubeadm init. The script contains it, with the field
etcd for this cluster. Set controlPlaneEndpoint in it if further nodes will join.
The inventory of a stacked cluster must list only the first node.

If apply has saved the control-plane keys (kubernetes.saveKeys), the script puts them
on the node before kubeadm runs. The script itself contains no saved key.`)
	cmd.Flags().BoolVar(&restore, "restore", false, "print a script that restores the data first, and passes its arguments to muster restore")
	return cmd
}

func newKubeadmJoinCommand(factory *cli.Factory) *cobra.Command {
	var file string
	script := func(plane kubeadm.ControlPlane, host string) (string, error) { return plane.Join(host, file) }
	cmd := newScriptCommand(factory, keyless(script), "join HOST", "add a control-plane node",
		`Add HOST to the inventory first: to the controllers of a stacked cluster, and
otherwise to kubernetes.apiservers. The first other node of that list creates the
token, so it must be part of the control plane.

kubeadm does not pass the InitConfiguration of the first node on. Repeat its bindPort,
patches and nodeRegistration in a JoinConfiguration. The script contains that file,
and replaces its discovery and certificateKey.`)
	cmd.Flags().StringVar(&file, "config", "", "`file` with your JoinConfiguration for the node")
	return cmd
}

func newKubeadmUpgradeCommand(factory *cli.Factory) *cobra.Command {
	var file string
	script := func(plane kubeadm.ControlPlane, version string) (string, error) {
		return plane.Upgrade(version, file)
	}
	cmd := newScriptCommand(factory, keyless(script), "upgrade VERSION", "upgrade the control plane",
		`Install the kubeadm of VERSION on the nodes first, and upgrade the kubelets afterwards.
The script first saves a snapshot, and prints the rollback. If it is interrupted, run it
again. It also renews all certificates of etcd, as kubeadm does with its own.

A node gets the patches again with which muster kubeadm init or join has created it.
Name other patches in an UpgradeConfiguration: under apply for the first node, and
under node for the others. The script contains that file.`)
	cmd.Flags().StringVar(&file, "config", "", "`file` with your UpgradeConfiguration")
	return cmd
}

// scriptProgram returns muster with the flags that a script needs to reach the hosts and the keys as this command would.
func scriptProgram(cmd *cobra.Command) []string {
	words := paste.Program("muster")
	for _, name := range []string{"connect-timeout", "ca-identity", "lock-timeout", "reason"} {
		if flag := cmd.Flag(name); flag.Changed {
			words = append(words, "--"+name, flag.Value.String())
		}
	}
	return words
}

// scriptWriter returns the script for the argument of a command.
type scriptWriter func(context.Context, *inventory.Cluster, kubeadm.ControlPlane, string) (string, error)

func keyless(script func(kubeadm.ControlPlane, string) (string, error)) scriptWriter {
	return func(_ context.Context, _ *inventory.Cluster, plane kubeadm.ControlPlane, argument string) (string, error) {
		return script(plane, argument)
	}
}

// scriptOptions has the flags of the commands that print a script, and what they work with.
type scriptOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader
	script    scriptWriter

	yes bool
}

func newScriptCommand(factory *cli.Factory, script scriptWriter, use, purpose, details string) *cobra.Command {
	o := &scriptOptions{io: factory.IO, inventory: factory.Inventory, script: script}
	example := strings.NewReplacer("VERSION", "v1.38.1", "HOST", "controller-1", "FILE", "kubeadm.yaml")
	cmd := &cobra.Command{
		Use:     use,
		Example: "  muster kubeadm " + example.Replace(use) + " >steps.sh",
		Short:   "print the commands that " + purpose,
		Long: "This prints a shell script with the commands that " + purpose +
			",\nand contacts no host. Read the script, and run it where you run muster.\n\n" + details,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage.Error(fmt.Errorf("kubeadm %s needs one argument", cmd.Name()), "run muster kubeadm "+use)
			}
			return o.run(cmd.Context(), scriptProgram(cmd), args[0])
		},
	}
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "print a script that asks for no confirmation")
	return cmd
}

// run prints the script, in which the words of program start muster.
func (o *scriptOptions) run(ctx context.Context, program []string, argument string) error {
	cluster, err := mainStore(o.inventory)
	if err != nil {
		return err
	}
	if file, _ := o.inventory.OneFile(); file == inventories.StandardInput {
		return usage.Error(errors.New("the script cannot read the inventory from the standard input"), "pass a file with --file")
	}
	plane, err := kubeadm.For(cluster, program, o.yes)
	if err != nil {
		return err
	}
	text, err := o.script(ctx, cluster, plane, hostname.Of(argument, cluster))
	if err != nil {
		return err
	}
	_, err = io.WriteString(o.io.Out, text)
	return err
}
