package main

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
func (a *app) rollingClusters(hosts []string) (clusters []*inventory.Cluster, names []string, err error) {
	if clusters, err = a.loadInventories(); err != nil {
		return nil, nil, err
	}
	copy(hosts, hostname.OfEach(hosts, clusters...))
	all := *withAPIServers(clusters[0], hosts)
	for _, c := range clusters[1:] {
		if !slices.Contains(clusters[0].Siblings(), c) {
			return nil, nil, errSeveralClusters(clusters)
		}
		all.Hosts = slices.Concat(all.Hosts, withAPIServers(c, hosts).Hosts)
	}
	chosen, err := provision.Select(&all, hosts)
	if err != nil {
		return nil, nil, usage.Error(err, listHosts)
	}
	return clusters, hostNames(chosen), nil
}

func (a *app) execRolling(ctx context.Context, flags operationFlags, exec execFlags, hosts []string) error {
	clusters, names, err := a.rollingClusters(hosts)
	if err != nil {
		return err
	}
	if err := flags.checkNames(clusters...); err != nil {
		return err
	}
	if err := exec.readStdin(a.in); err != nil {
		return err
	}
	var stdout, stderr lineWriter
	cluster, width := clusters[0], longest(names)
	how := provision.RollingOptions{Hosts: hosts, Siblings: len(clusters) > 1, ReturnTimeout: exec.returnTimeout}
	copied := a.newRawCopy(exec)
	how.Output = func(host string) (io.Writer, io.Writer) {
		stdout.print = func(text string) {
			_ = a.print.Line(nil, func(w io.Writer) {
				if exec.raw {
					fmt.Fprint(w, text)
				} else {
					printPrefixed(w, host, width, text)
				}
			})
		}
		stderr.print = func(text string) { _ = a.print.Notice(nil, func(w io.Writer) { printPrefixed(w, host, width, text) }) }
		if copied != nil {
			return copied, &stderr
		}
		return &stdout, &stderr
	}
	how.ConfirmPause = func(name string, voters int) (bool, error) {
		text := fmt.Sprintf("cluster %s has %s, so writes pause while a host is away", name, count(voters, "member"))
		switch {
		case flags.agreed():
			fmt.Fprintln(a.err, "warning: "+text)
			return true, nil
		case !a.canPrompt():
			return false, fmt.Errorf("%s, and %w", text, errNoTerminal)
		}
		return a.askYes(ctx, text+". Continue? [y/N] ")
	}
	results := []provision.ExecResult{}
	o := a.options(ctx, flags, &plainReporter{out: a.err})
	o.Accept = a.accept(flags, a.ask)
	err = provision.ExecRolling(ctx, cluster, o, exec.ExecOptions, how, func(r provision.ExecResult) {
		stdout.flush()
		stderr.flush()
		results = append(results, r)
	})
	switch {
	case errors.Is(err, provision.ErrDeclined):
		return errDeclined
	case errors.Is(err, errNoTerminal):
		return usage.Error(errors.Unwrap(err), "run it on a terminal, or pass --yes")
	case err == nil:
		return errors.Join(copied.problem(), a.print.Document(results, nil), a.risks.checkAtEnd(flags))
	case len(results) > 0:
		err = errors.Join(err, a.print.Document(results, nil))
	}
	var stopped *provision.RollingError
	if !errors.As(err, &stopped) {
		return err
	}
	fix := rollingHint(a.explain(stopped.Err), flags, exec, stopped.Remaining)
	final := stoppedRun{text: errorText(stopped.Err, false)}
	var refusal interface{ RefusalCode() string }
	if errors.As(stopped.Err, &refusal) {
		final.code = refusal.RefusalCode()
	}
	return hint.Add(final, fix)
}

// rollingHint never offers the same command, which would take the finished hosts again.
func rollingHint(cause error, flags operationFlags, exec execFlags, remaining []string) string {
	fix := finalHint(cause)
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

func remainingCommand(flags operationFlags, exec execFlags, hosts []string) string {
	words := []string{"muster", "exec", "--rolling"}
	for _, flag := range []struct {
		name string
		set  bool
	}{
		{"--as-login", exec.AsLogin}, {"--stdin", exec.stdin}, {"--yes", flags.yes || len(flags.outage) > 0},
		{"--timeout=" + exec.returnTimeout.String(), exec.returnTimeout != provision.DefaultReturnTimeout},
	} {
		if flag.set {
			words = append(words, flag.name)
		}
	}
	if len(flags.risks) > 0 {
		words = append(words, "--"+riskFlag, strings.Join(flags.risks, ","))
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
