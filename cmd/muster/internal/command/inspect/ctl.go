package inspect

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/certificates"
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/command/inspect/tunnel"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/etcdclient"
	"muster/provision/inventory"
)

// ctlOptions has what muster ctl works with.
type ctlOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader
	runner    *operation.Runner
}

// NewCtlCommand returns the command muster ctl.
func NewCtlCommand(factory *cli.Factory) *cobra.Command {
	o := &ctlOptions{io: factory.IO, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "ctl -- COMMAND",
		Short:   "run etcdctl with the endpoints and certificates of the cluster",
		Example: "  muster ctl -- get /registry --prefix --keys-only",
		Long: `ctl runs musterctl, which accepts the commands of etcdctl, with the endpoints
and the client certificate of the cluster. Its exit code is that of musterctl.

If no client port is reachable, ctl connects through SSH. The endpoints are then
local ports, and --endpoints can name one member.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage.Error(errors.New("ctl needs a command of the client"), "put it after --: muster ctl -- member list")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), args) },
	}
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		return usage.Error(err, "put the command of the client after --: muster ctl -- get --prefix --keys-only /")
	})
	return cmd
}

func (o *ctlOptions) run(ctx context.Context, args []string) error {
	cluster, err := o.inventory.Load(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	store := o.runner.Certificates(ctx, cluster)
	key, remove, err := certificates.ClientKeyFile(cluster, store)
	if err != nil {
		return err
	}
	defer remove()
	ctx, end := context.WithCancel(ctx)
	defer end()
	var local tunnel.Local
	defer local.Close()
	urls, proxy, err := o.wayToMembers(ctx, cluster, store, args, &local)
	if err != nil {
		return err
	}
	words := paste.Program("musterctl")
	if _, err := exec.LookPath(words[0]); err != nil {
		words = []string{"etcdctl"}
	}
	client := exec.CommandContext(ctx, words[0], append(words[1:], args...)...)
	client.Env = clientEnvironment(append(os.Environ(), proxy...), cluster, urls, key, args)
	client.Stdin, client.Stdout, client.Stderr = o.io.In, terminal.Raw(o.io.Out), terminal.Raw(o.io.Err)
	client.Cancel = func() error { return client.Process.Signal(os.Interrupt) }
	err = client.Run()
	var failed *exec.ExitError
	switch {
	case errors.As(err, &failed) && failed.Exited():
		return &errortext.ClientError{Status: failed.ExitCode()}
	case failed != nil:
		return endedBySignal(failed)
	case err != nil:
		return usage.Error(fmt.Errorf("run the client: %w", err), "install musterctl in the directory of muster, or etcdctl")
	}
	return nil
}

// endedBySignal is silent, as a shell is, if the reader of a pipe or the operator has had enough.
func endedBySignal(failed *exec.ExitError) error {
	if status, _ := failed.Sys().(syscall.WaitStatus); status.Signal() == syscall.SIGPIPE || status.Signal() == syscall.SIGINT {
		return &errortext.ClientError{Status: 128 + int(status.Signal())}
	}
	return fmt.Errorf("run the client: %w", failed)
}

// wayToMembers returns the endpoints and the proxy variables for the client. A way through SSH lasts
// until the context ends.
func (o *ctlOptions) wayToMembers(
	ctx context.Context, cluster *inventory.Cluster, store *pki.Store, args []string, local *tunnel.Local,
) (urls, proxy []string, err error) {
	if urls = clientURLs(cluster); !callsMembers(args, urls) {
		return urls, nil, nil
	}
	ca, pair, err := store.OpenClient()
	if err != nil {
		return nil, nil, err
	}
	if config, unusable := etcdclient.TLS(ca, pair); unusable == nil && !tunnel.Needed(ctx, urls, config) {
		return urls, tunnel.Direct(urls), nil
	}
	members, end, err := provision.DialMembers(ctx, cluster, o.runner.Options(ctx, operation.Flags{}, nil))
	if err != nil { // the client may still get there, for example through a proxy of the user
		fmt.Fprintf(o.io.Err, "warning: no member answers at its internal address, and SSH fails: %s\n", errortext.Of(err, o.io.Brief(o.io.Err)))
		return urls, nil, nil
	}
	context.AfterFunc(ctx, end)
	local.ByName = !pki.ServesLoopback(cluster.PKI.Dir, provision.CertificateSpec(cluster))
	return local.Open(ctx, members)
}

// callsMembers reports whether a command of the client may connect to one of the URLs.
func callsMembers(args, urls []string) bool {
	line := strings.Join(args, " ")
	for _, offline := range []string{"version", "help", "snapshot status", "snapshot restore"} {
		if strings.HasPrefix(line, offline) {
			return false
		}
	}
	named := slices.ContainsFunc(urls, func(url string) bool { return strings.Contains(line, strings.TrimPrefix(url, "https://")) })
	return !slices.Contains(args, "--help") && (named || !strings.Contains(line, "--endpoints"))
}

// clientEnvironment adds the endpoints and certificates of the cluster to the environment.
// The client refuses a variable whose flag is given too.
func clientEnvironment(environment []string, cluster *inventory.Cluster, urls []string, key string, args []string) []string {
	in := func(file string) string { return filepath.Join(cluster.PKI.Dir, file) }
	caFlag, certFlag, keyFlag := "cacert", "cert", "key"
	if slices.Contains(environment, "ETCDCTL_API=2") {
		caFlag, certFlag, keyFlag = "ca-file", "cert-file", "key-file"
	}
	for _, v := range [][2]string{
		{"endpoints", strings.Join(urls, ",")},
		{caFlag, in("ca.crt")},
		{certFlag, in("healthcheck-client.crt")},
		{keyFlag, key},
	} {
		flag, variable := "--"+v[0], "ETCDCTL_"+strings.ToUpper(strings.ReplaceAll(v[0], "-", "_"))+"="
		environment = slices.DeleteFunc(environment, func(pair string) bool { return strings.HasPrefix(pair, variable) })
		if !slices.ContainsFunc(args, func(arg string) bool { return arg == flag || strings.HasPrefix(arg, flag+"=") }) {
			environment = append(environment, variable+v[1])
		}
	}
	return environment
}

func clientURLs(c *inventory.Cluster) []string {
	urls := make([]string, len(c.Hosts))
	for i, h := range c.Hosts {
		urls[i] = h.ClientURL()
	}
	return urls
}
