package inspect

import (
	"bytes"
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
	case exec.rolling && given("concurrency"):
		return usage.Error(errors.New("--rolling takes one host at a time"), "omit --concurrency")
	case exec.returnTimeout <= 0:
		return usage.Error(fmt.Errorf("invalid --timeout %v", exec.returnTimeout), "use a positive duration, for example 30m")
	}
	return nil
}

// rollingClusters returns the clusters of one Kubernetes, and the names of their hosts. It replaces
// the addresses in hosts by names.
func (o *execOptions) rollingClusters(hosts []string) (clusters []*inventory.Cluster, names []string, err error) {
	if clusters, err = o.inventory.LoadAll(); err != nil {
		return nil, nil, err
	}
	copy(hosts, hostname.OfEach(hosts, clusters...))
	all := *withAPIServers(clusters[0], hosts)
	for _, c := range clusters[1:] {
		if !slices.Contains(clusters[0].Siblings(), c) {
			return nil, nil, inventories.SeveralClustersError(clusters)
		}
		all.Hosts = slices.Concat(all.Hosts, withAPIServers(c, hosts).Hosts)
	}
	chosen, err := provision.Select(&all, hosts)
	if err != nil {
		return nil, nil, usage.Error(err, inventories.ListHosts)
	}
	return clusters, inventories.HostNames(chosen), nil
}

func (o *execOptions) execRolling(ctx context.Context, hosts []string) error {
	clusters, names, err := o.rollingClusters(hosts)
	if err != nil {
		return err
	}
	if err := o.flags.CheckNames(clusters...); err != nil {
		return err
	}
	if err := o.exec.readStdin(o.io.In); err != nil {
		return err
	}
	var stdout, stderr lineWriter
	cluster, width := clusters[0], longest(names)
	how := provision.RollingOptions{Hosts: hosts, Siblings: len(clusters) > 1, ReturnTimeout: o.exec.returnTimeout}
	copied := o.newRawCopy()
	how.Output = func(host string) (io.Writer, io.Writer) {
		stdout.print = func(text string) {
			_ = o.io.Print.Line(nil, func(w io.Writer) {
				if o.exec.raw {
					fmt.Fprint(w, text)
				} else {
					printPrefixed(w, host, width, text)
				}
			})
		}
		stderr.print = func(text string) {
			_ = o.io.Print.Notice(nil, func(w io.Writer) { printPrefixed(w, host, width, text) })
		}
		if copied != nil {
			return copied, &stderr
		}
		return &stdout, &stderr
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
	opts := o.runner.Options(ctx, o.flags, progress.Plain(o.io.Err))
	opts.Accept = o.runner.Risks.Accept(o.flags, o.prompt.Ask)
	err = provision.ExecRolling(ctx, cluster, opts, o.exec.ExecOptions, how, func(r provision.ExecResult) {
		stdout.flush()
		stderr.flush()
		results = append(results, r)
	})
	switch {
	case errors.Is(err, provision.ErrDeclined):
		return prompt.ErrDeclined
	case errors.Is(err, prompt.ErrNoTerminal):
		return usage.Error(errors.Unwrap(err), "run it on a terminal, or pass --yes")
	case err == nil:
		return errors.Join(copied.problem(), o.io.Print.Document(results, nil), o.runner.Risks.CheckAtEnd(o.flags))
	case len(results) > 0:
		err = errors.Join(err, o.io.Print.Document(results, nil))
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
		{"--as-login", exec.AsLogin}, {"--stdin", exec.stdin}, {"--yes", flags.Yes || len(flags.Outage) > 0},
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

// lineWriter prints whole lines, so that the name of the host can go before each.
type lineWriter struct {
	print func(text string)
	rest  []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	const longLine = 64 << 10
	w.rest = append(w.rest, p...)
	if end := bytes.LastIndexByte(w.rest, '\n') + 1; end > 0 {
		w.print(string(w.rest[:end]))
		w.rest = w.rest[end:]
	}
	if len(w.rest) > longLine {
		w.flush()
	}
	return len(p), nil
}

func (w *lineWriter) flush() {
	if len(w.rest) > 0 {
		w.print(string(w.rest))
	}
	w.rest = nil
}
