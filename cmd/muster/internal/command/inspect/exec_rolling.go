package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/templates/shellword"
)

func checkRollingFlags(cmd *cobra.Command, exec execFlags) error {
	switch given := cmd.Flags().Changed; {
	case !exec.rolling && given("timeout"):
		return usage.Error(errors.New("--timeout needs --rolling"), "add --rolling; without it, exec takes all hosts at once")
	case !exec.rolling && exec.drain:
		return usage.Error(errors.New("--drain needs --rolling"), "add --rolling; without it, exec takes all hosts at once")
	case !exec.rolling && (given("parallel") || given("keep-going")):
		return usage.Error(errors.New("--parallel and --keep-going need --rolling"), "add --rolling; without it, exec takes one cluster")
	case exec.rolling && given("concurrency"):
		return usage.Error(errors.New("--rolling takes one host at a time"), "omit --concurrency")
	case exec.returnTimeout <= 0:
		return usage.Error(fmt.Errorf("invalid --timeout %v", exec.returnTimeout), "use a positive duration, for example 30m")
	}
	return nil
}

// rollingHosts returns the names of the chosen hosts of the clusters of one Kubernetes.
func rollingHosts(clusters []*inventory.Cluster, hosts []string) ([]string, error) {
	all := *withAPIServers(clusters[0], hosts)
	for _, c := range clusters[1:] {
		all.Hosts = slices.Concat(all.Hosts, withAPIServers(c, hosts).Hosts)
	}
	chosen, err := provision.Select(&all, hosts)
	if err != nil {
		return nil, usage.Error(err, inventories.ListHosts)
	}
	return inventories.HostNames(chosen), nil
}

func (o *execOptions) execRolling(ctx context.Context, hosts []string) error {
	clusters, _, err := o.inventory.LoadFleet()
	if err != nil {
		return err
	}
	if err := o.flags.CheckNames(clusters...); err != nil {
		return err
	}
	if err := o.exec.readStdin(o.io.In); err != nil {
		return err
	}
	if groups := byKubernetes(clusters); len(groups)+len(o.inventory.Invalid) > 1 {
		return o.execOnFleet(ctx, groups, hosts)
	}
	run := rollingRun{clusters: clusters, hosts: hostname.OfEach(hosts, clusters...), copied: o.newRawCopy()}
	results, err := o.roll(ctx, run, o.runner.Options(ctx, o.flags, progress.Plain(o.io.Err)))
	switch {
	case err == nil:
		return errors.Join(run.copied.problem(), o.io.Print.Document(results, nil), o.runner.Risks.CheckAtEnd(o.flags))
	case len(results) > 0:
		_ = o.io.Print.Document(results, nil) // the failure of the command matters more
	}
	return err
}

// rollingRun is the command on the hosts of one Kubernetes.
type rollingRun struct {
	clusters []*inventory.Cluster
	// hosts are those of the command line.
	hosts []string
	// prefix stands before the name of a host in the output.
	prefix string
	copied *rawCopy
}

// roll returns the results of the hosts on which the command has run, also if it fails.
func (o *execOptions) roll(ctx context.Context, run rollingRun, opts provision.Options) ([]provision.ExecResult, error) {
	names, err := rollingHosts(run.clusters, run.hosts)
	if err != nil {
		return nil, err
	}
	var current *hostOutput
	how := provision.RollingOptions{Hosts: run.hosts, Siblings: len(run.clusters) > 1, ReturnTimeout: o.exec.returnTimeout}
	how.Drain = o.exec.drain
	how.Output = func(host string) (io.Writer, io.Writer) {
		current = o.newHostOutput(labelOf(run.prefix+host, len(run.prefix)+longest(names)))
		if run.copied != nil {
			return run.copied, &current.stderr
		}
		return &current.stdout, &current.stderr
	}
	how.ConfirmPause = func(name string, voters int) (bool, error) {
		text := fmt.Sprintf("cluster %s has %s, so writes pause while a host is away", name, textfmt.Count(voters, "member"))
		switch {
		case o.flags.Agreed():
			fmt.Fprintln(o.io.Err, "warning: "+text)
			return true, nil
		case !o.prompt.CanPrompt():
			return false, fmt.Errorf("%s, and %w", text, prompt.ErrNoTerminal)
		}
		return o.prompt.AskYes(ctx, text+". Continue? [y/N] ")
	}
	results := []provision.ExecResult{}
	opts.Accept = o.runner.Risks.Accept(o.flags, o.prompt.Ask)
	err = provision.ExecRolling(ctx, run.clusters[0], opts, o.exec.ExecOptions, how, func(r provision.ExecResult) {
		current.flush()
		results = append(results, r)
	})
	return results, o.explainRolling(err)
}

// explainRolling prints the details of a failure, and gives it the command for the remaining hosts.
func (o *execOptions) explainRolling(err error) error {
	switch {
	case errors.Is(err, provision.ErrDeclined):
		return prompt.ErrDeclined
	case errors.Is(err, prompt.ErrNoTerminal):
		return usage.Error(errors.Unwrap(err), "run it on a terminal, or pass --yes")
	}
	var stopped *provision.RollingError
	if !errors.As(err, &stopped) {
		return err
	}
	fix := rollingHint(o.errors.Explain(stopped.Err), o.flags, o.exec, stopped.Remaining)
	final := stoppedRun{text: errortext.Of(stopped.Err, false)}
	var refusal interface{ RefusalCode() string }
	if errors.As(stopped.Err, &refusal) {
		final.code = refusal.RefusalCode()
	}
	return hint.Add(final, fix)
}

// rollingHint never offers the same command, which would take the finished hosts again.
func rollingHint(cause error, flags operation.Flags, exec execFlags, remaining []string) string {
	fix := errortext.FinalHint(cause)
	switch {
	case errors.Is(cause, context.Canceled):
		fix = "the run was interrupted; check with muster status that the last host is back"
	case fix == "" || strings.Contains(fix, "the same command"):
		fix = "correct the cause"
	}
	if len(remaining) == 0 {
		return fix + "; the command has run on all hosts"
	}
	return fix + "; then run " + remainingCommand(flags, exec, remaining)
}

// stoppedRun is the error of a rolling command, whose details are printed already.
type stoppedRun struct{ text, code string }

func (s stoppedRun) Error() string { return s.text }

func (s stoppedRun) RefusalCode() string { return s.code }

func remainingCommand(flags operation.Flags, exec execFlags, hosts []string) string {
	words := []string{"muster", "exec", "--rolling"}
	for _, flag := range []struct {
		name string
		set  bool
	}{
		{"--drain", exec.drain}, {"--as-login", exec.AsLogin}, {"--stdin", exec.stdin}, {"--yes", flags.Yes || len(flags.Outage) > 0},
		{"--reason=" + exec.reason, exec.reason != ""},
		{"--timeout=" + exec.returnTimeout.String(), exec.returnTimeout != provision.DefaultReturnTimeout},
	} {
		if flag.set {
			words = append(words, flag.name)
		}
	}
	if len(flags.Risks) > 0 {
		words = append(words, "--"+operation.RiskFlag, strings.Join(flags.Risks, ","))
	}
	return shellword.Join(append(append(append(words, hosts...), "--"), exec.Command...)...)
}
