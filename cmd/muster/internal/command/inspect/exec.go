package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

type execFlags struct {
	provision.ExecOptions
	raw, stdin, rolling, drain bool
	reason                     string
	returnTimeout              time.Duration
}

// execOptions has the flags of muster exec, and what it works with.
type execOptions struct {
	io        *terminal.Streams
	prompt    *prompt.Prompter
	errors    *errortext.Printer
	inventory *inventories.Loader
	runner    *operation.Runner
	fleet     *fleet.Runner

	flags    operation.Flags
	exec     execFlags
	strategy fleet.Strategy
}

// NewExecCommand returns the command muster exec.
func NewExecCommand(factory *cli.Factory) *cobra.Command {
	o := &execOptions{
		io: factory.IO, prompt: factory.Prompt, errors: factory.Errors, inventory: factory.Inventory, runner: factory.Runner,
		fleet: factory.Fleet,
	}
	cmd := &cobra.Command{
		Use:     "exec [HOST...] -- COMMAND",
		Short:   "run a command on every host",
		Example: "  muster exec -- uptime\n  muster exec --rolling -- reboot",
		Long: `exec runs a command as root on every controller, or on the named hosts. It
prefixes each line of output with the host, and exits with 1 if the command
fails on any host.

A single argument is run by the shell. A host under kubernetes.apiservers is
included only if it is named.

exec refuses to reboot or stop a majority, or all kube-apiservers, at once.
--rolling takes one host at a time, the leader last, and waits until its member
has caught up and the kube-apiservers are ready. It stops at the first failure,
and prints the command for the remaining hosts.

--rolling also waits for a scheduled reboot, and for the processes and
systemd-run units that the command leaves behind.
docs/hosts.md shows how to patch and reboot the hosts.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			dash := cmd.ArgsLenAtDash()
			if dash < 0 || dash == len(args) {
				return usage.Error(errors.New("exec needs a command"), "put the command after --: muster exec [HOST...] -- COMMAND")
			}
			o.exec.Command, o.exec.reason = args[dash:], o.runner.Reason
			if err := checkRollingFlags(cmd, o.exec); err != nil {
				return err
			}
			return o.run(cmd.Context(), args[:dash])
		},
	}
	f := cmd.Flags()
	f.BoolVar(&o.exec.AsLogin, "as-login", false, "run the command as the SSH user instead of root")
	f.BoolVar(&o.exec.raw, "raw", false, "print the standard output without the name of the host; into a file or pipe, byte for byte")
	f.BoolVar(&o.exec.stdin, "stdin", false, "pass the standard input to the command")
	f.BoolVar(&o.exec.rolling, "rolling", false, "run on one host at a time, and keep the cluster available")
	f.BoolVar(&o.exec.drain, "drain", false, "with --rolling, drain each Kubernetes node first, and uncordon it afterwards")
	f.Var(cli.NewDuration(&o.exec.returnTimeout, provision.DefaultReturnTimeout), "timeout",
		"with --rolling, how long to wait for a drain, and for a host after the command has ended there")
	f.BoolVarP(&o.flags.Yes, "yes", "y", false, "accept a pause that cannot be avoided, as with one member or one kube-apiserver")
	o.flags.AddOutage(f, "accept an outage of etcd or the Kubernetes API")
	o.flags.AddRisks(f)
	o.strategy.AddTo(f)
	f.IntVar(&o.flags.Concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	return cmd
}

// errExecFailed makes exec exit with 1, after the output was printed.
var errExecFailed = errortext.Answered(errors.New("the command failed"))

func (o *execOptions) run(ctx context.Context, hosts []string) error {
	if err := cmp.Or(o.flags.Check(), o.strategy.Check()); err != nil {
		return err
	}
	if o.exec.rolling {
		return o.execRolling(ctx, hosts)
	}
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	hosts = hostname.OfEach(hosts, cluster)
	whole := cluster
	if cluster, err = provision.Select(withAPIServers(cluster, hosts), hosts); err != nil {
		return usage.Error(err, inventories.ListHosts)
	}
	if err := o.guardQuorum(ctx, whole, inventories.HostNames(cluster)); err != nil {
		return err
	}
	if err := o.exec.readStdin(o.io.In); err != nil {
		return err
	}
	copied := o.newRawCopy()
	results, err := o.runOnAll(ctx, cluster, copied)
	if err != nil {
		return err
	}
	if err := o.io.Print.Document(results, nil); err != nil {
		return err
	}
	var failed []string
	for _, r := range results {
		if r.ExitStatus != 0 {
			failed = append(failed, r.Host)
		}
	}
	if len(failed) > 0 && ctx.Err() != nil {
		fmt.Fprintf(o.io.Err, "warning: exec was interrupted; the command may still be running on %s\n", strings.Join(failed, ", "))
	}
	if len(failed) > 0 {
		return fmt.Errorf("%w on %s", errExecFailed, strings.Join(failed, ", "))
	}
	return copied.problem()
}

// runOnAll prints the output as it comes, and returns the results in the order of the hosts.
func (o *execOptions) runOnAll(ctx context.Context, cluster *inventory.Cluster, copied *rawCopy) ([]provision.ExecResult, error) {
	names := inventories.HostNames(cluster)
	outputs := map[string]*hostOutput{}
	for _, name := range names {
		outputs[name] = o.newHostOutput(labelOf(name, longest(names)))
	}
	keeps := o.exec.raw && len(names) > 1 // lines without the name of their host must not mix
	exec := o.exec.ExecOptions
	exec.Output = func(host string) (stdout, stderr io.Writer) {
		switch h := outputs[host]; {
		case keeps:
			return nil, &h.stderr
		case copied != nil:
			return copied, &h.stderr
		default:
			return &h.stdout, &h.stderr
		}
	}
	results := make([]provision.ExecResult, len(names))
	err := provision.Exec(ctx, cluster, o.runner.Options(ctx, o.flags, progress.Plain(o.io.Err)), exec, func(r provision.ExecResult) {
		results[slices.Index(names, r.Host)] = r
		outputs[r.Host].printEnd(r)
		if keeps {
			outputs[r.Host].printKept(r, copied)
		}
	})
	return results, err
}

// guardQuorum refuses a command that takes the quorum from a serving cluster, or the last kube-apiserver from Kubernetes.
func (o *execOptions) guardQuorum(ctx context.Context, cluster *inventory.Cluster, hosts []string) error {
	if err := o.flags.CheckNames(cluster); err != nil {
		return err
	}
	if len(o.flags.Risks) > 0 {
		return usage.Error(fmt.Errorf("exec has a risk for --%s only with --rolling", operation.RiskFlag), "omit the flag")
	}
	effect := question.EffectOf(cluster, o.exec.Command)
	if !effect.Member {
		return nil
	}
	named := hosts
	if slices.Equal(hosts, inventories.HostNames(cluster)) {
		named = nil
	}
	down := provision.TakeDown{Hosts: hosts, Reboots: effect.Machine}
	down.Instead = "to take one host at a time, run " + remainingCommand(o.flags, o.exec, named)
	if effect.Lasts { // --rolling would wait for the first member in vain
		down.Instead = "--rolling takes one host at a time, if the command also starts the member again"
	}
	opts := o.runner.Options(ctx, o.flags, nil)
	opts.Accept, opts.SSH.AwaitBoot = o.runner.Risks.Accept(o.flags, o.prompt.Ask), false
	return provision.CheckTakeDown(ctx, cluster, opts, down)
}

func (e *execFlags) readStdin(in io.Reader) (err error) {
	if !e.stdin {
		return nil
	}
	if e.Stdin, err = io.ReadAll(in); err != nil {
		return fmt.Errorf("read the standard input: %w", err)
	}
	return nil
}

func longest(names []string) int {
	return len(slices.MaxFunc(names, func(a, b string) int { return len(a) - len(b) }))
}

// withAPIServers returns the cluster with the named machines of kubernetes.apiservers as further hosts.
func withAPIServers(cluster *inventory.Cluster, names []string) *inventory.Cluster {
	all := *cluster
	for _, m := range cluster.APIServers() {
		if slices.Contains(names, m.Name) && !slices.Contains(inventories.HostNames(cluster), m.Name) {
			all.Hosts = append(slices.Clip(all.Hosts),
				inventory.Host{Name: m.Name, Address: m.Address, InternalAddress: m.Address, SSH: m.SSH, Server: cluster.Server})
		}
	}
	return &all
}
