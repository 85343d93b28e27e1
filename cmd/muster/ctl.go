package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/certificates"
	"muster/cmd/muster/internal/usage"
	"muster/provision/inventory"
)

func newCtlCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:        "ctl -- COMMAND",
		SuggestFor: []string{"etcdctl", "client"},
		Short:      "run the client with the endpoints and certificates of the cluster",
		Long: `ctl runs musterctl, which has the commands of etcdctl, with the endpoints and the
client certificate of the cluster:

    muster ctl -- member list -w table
    muster ctl -- get --prefix --keys-only /registry/pods

This workstation must be able to connect to the client ports. Otherwise run the
client on a controller: muster exec controller-0 -- etcdctl member list. The exit
code is that of the client.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage.Error(errors.New("ctl needs a command of the client"), "put it after --: muster ctl -- member list")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return a.ctl(cmd.Context(), args) },
	}
}

func (a *app) ctl(ctx context.Context, args []string) error {
	cluster, err := a.loadInventory(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	key, remove, err := certificates.ClientKeyFile(cluster, a.certificates(ctx, cluster))
	if err != nil {
		return err
	}
	defer remove()
	words := program("musterctl")
	if _, err := exec.LookPath(words[0]); err != nil {
		words = []string{"etcdctl"}
	}
	client := exec.CommandContext(ctx, words[0], append(words[1:], args...)...) //nolint:gosec // the operator's own command
	client.Env = clientEnvironment(os.Environ(), cluster, key, args)
	client.Stdin, client.Stdout, client.Stderr = a.in, raw(a.out), raw(a.err)
	client.Cancel = func() error { return client.Process.Signal(os.Interrupt) }
	err = client.Run()
	var failed *exec.ExitError
	switch {
	case errors.As(err, &failed) && failed.Exited():
		return &clientError{failed.ExitCode()}
	case err != nil:
		return usage.Error(fmt.Errorf("run the client: %w", err), "install musterctl in the directory of muster, or etcdctl")
	}
	return nil
}

// clientError is a failure that the client has reported.
type clientError struct{ status int }

func (e *clientError) Error() string {
	return fmt.Sprintf("the client failed with exit status %d", e.status)
}

// clientEnvironment adds the endpoints and certificates of the cluster to the environment.
// The client refuses a variable whose flag is given too.
func clientEnvironment(environment []string, cluster *inventory.Cluster, key string, args []string) []string {
	in := func(file string) string { return filepath.Join(cluster.PKI.Dir, file) }
	for _, v := range [][2]string{
		{"endpoints", strings.Join(clientURLs(cluster), ",")},
		{"cacert", in("ca.crt")},
		{"cert", in("healthcheck-client.crt")},
		{"key", key},
	} {
		flag, variable := "--"+v[0], "ETCDCTL_"+strings.ToUpper(v[0])+"="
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
