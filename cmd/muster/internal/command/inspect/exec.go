package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/remote"
)

type execFlags struct {
	provision.ExecOptions
	raw, stdin, rolling bool
	returnTimeout       time.Duration
}

func newExecCommand(a *app) *cobra.Command {
	var flags operationFlags
	var exec execFlags
	cmd := &cobra.Command{
		Use:        "exec [HOST...] -- COMMAND",
		SuggestFor: []string{"ssh", "run"},
		Short:      "run a command on every host",
		Example:    "  muster exec -- uptime\n  muster exec --rolling -- reboot",
		Long: `exec runs a command as root on every host of the inventory, or on the given ones.
It prints the output of each host when the command has ended there, each line
with the name of the host. The exit code is 1 if the command fails on any host.
A machine under kubernetes.apiservers is included only if it is named.

Several arguments are a program and its arguments. A single argument is run by
the shell:

    muster exec -- systemctl is-active musterd
    muster exec controller-0 -- 'df -h /var/lib | tail -n 1'

exec refuses to reboot or stop a majority, or all kube-apiservers, at once.
--rolling is for a command that reboots the host or restarts its member:

    muster exec --rolling -- 'apt-get update && DEBIAN_FRONTEND=noninteractive apt-get -y --with-new-pkgs -o Dpkg::Options::=--force-confold -o DPkg::Lock::Timeout=600 upgrade && reboot'
    muster exec --rolling -- 'dnf -y --refresh upgrade && reboot'

It takes one host at a time, the leader last, and prints the output as it comes.
It begins with a host only while the others keep the quorum and its member would
start again. It goes on when that member has caught up and the kube-apiservers
are ready. It also waits for a scheduled reboot, and for the processes and the
units of systemd-run that the command has left behind. It stops at the first
failure, and prints the command for the remaining hosts. It drains no node.
It refuses to take the last kube-apiserver that works, or its last member.
Clusters of one file with the same pki.dir are taken together.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			dash := cmd.ArgsLenAtDash()
			if dash < 0 || dash == len(args) {
				return usage.Error(errors.New("exec needs a command"), "put the command after --: muster exec [HOST...] -- COMMAND")
			}
			exec.Command = args[dash:]
			if err := checkRollingFlags(cmd, exec); err != nil {
				return err
			}
			return a.exec(cmd.Context(), flags, exec, args[:dash])
		},
	}
	f := cmd.Flags()
	f.BoolVar(&exec.AsLogin, "as-login", false, "run the command as the SSH user instead of root")
	f.BoolVar(&exec.raw, "raw", false, "print the standard output without the name of the host; into a file or pipe, byte for byte")
	f.BoolVar(&exec.stdin, "stdin", false, "pass the standard input to the command")
	f.BoolVar(&exec.rolling, "rolling", false, "take one host at a time, and keep the cluster working")
	f.Var(newDuration(&exec.returnTimeout, provision.DefaultReturnTimeout), "timeout", "with --rolling, how long to wait for a host after the command has ended there")
	f.BoolVarP(&flags.yes, "yes", "y", false, "accept a pause that cannot be avoided, as with one member or one kube-apiserver")
	flags.addOutage(f, "that writes or the Kubernetes API fail while the hosts are away")
	flags.addRisks(f)
	f.IntVar(&flags.concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	return cmd
}

// errExecFailed makes exec exit with 1, after the output was printed.
var errExecFailed = errors.New("the command failed")

func (a *app) exec(ctx context.Context, flags operationFlags, exec execFlags, hosts []string) error {
	if err := flags.check(); err != nil {
		return err
	}
	if exec.rolling {
		return a.execRolling(ctx, flags, exec, hosts)
	}
	cluster, err := a.loadInventory()
	if err != nil {
		return err
	}
	hosts = hostname.OfEach(hosts, cluster)
	whole := cluster
	if cluster, err = provision.Select(withAPIServers(cluster, hosts), hosts); err != nil {
		return usage.Error(err, listHosts)
	}
	if err := a.guardQuorum(ctx, flags, exec, whole, hostNames(cluster)); err != nil {
		return err
	}
	if err := exec.readStdin(a.in); err != nil {
		return err
	}
	names := hostNames(cluster)
	width := longest(names)
	results := make([]provision.ExecResult, len(names))
	copied := a.newRawCopy(exec)
	if copied != nil && len(names) == 1 {
		exec.Stdout = copied
	}
	err = provision.Exec(ctx, cluster, a.options(ctx, flags, &plainReporter{out: a.err}), exec.ExecOptions, func(r provision.ExecResult) {
		a.question.RLock() // another host may be asking
		defer a.question.RUnlock()
		results[slices.Index(names, r.Host)] = r
		_ = a.print.Line(nil, func(w io.Writer) {
			switch {
			case exec.Stdout != nil:
				r.Lost -= copied.bytes - int64(len(r.Stdout))
			case copied != nil:
				copied.add(r)
			case exec.raw:
				fmt.Fprint(w, r.Stdout)
			default:
				printPrefixed(w, r.Host, width, r.Stdout)
			}
		})
		_ = a.print.Notice(nil, func(w io.Writer) { printExecErrors(w, r, width) })
	})
	if err != nil {
		return err
	}
	if err := a.print.Document(results, nil); err != nil {
		return err
	}
	var failed []string
	for _, r := range results {
		if r.ExitStatus != 0 {
			failed = append(failed, r.Host)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("%w on %s", errExecFailed, strings.Join(failed, ", "))
	}
	return copied.problem()
}

// guardQuorum refuses a command that takes the quorum from a serving cluster, or the last kube-apiserver from Kubernetes.
func (a *app) guardQuorum(ctx context.Context, flags operationFlags, exec execFlags, cluster *inventory.Cluster, hosts []string) error {
	if err := flags.checkNames(cluster); err != nil {
		return err
	}
	if len(flags.risks) > 0 {
		return usage.Error(fmt.Errorf("exec has a risk for --%s only with --rolling", riskFlag), "omit the flag")
	}
	effect := question.EffectOf(cluster, exec.Command)
	if !effect.Member {
		return nil
	}
	named := hosts
	if slices.Equal(hosts, hostNames(cluster)) {
		named = nil
	}
	down := provision.TakeDown{Hosts: hosts, Reboots: effect.Machine}
	down.Instead = "to take one host at a time, run " + remainingCommand(flags, exec, named)
	if effect.Lasts { // --rolling would wait for the first member in vain
		down.Instead = "--rolling takes one host at a time, if the command also starts the member again"
	}
	o := a.options(ctx, flags, nil)
	o.Accept, o.SSH.AwaitBoot = a.accept(flags, a.ask), false
	return provision.CheckTakeDown(ctx, cluster, o, down)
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
		if slices.Contains(names, m.Name) && !slices.Contains(hostNames(cluster), m.Name) {
			all.Hosts = append(slices.Clip(all.Hosts), inventory.Host{Name: m.Name, Address: m.Address, InternalAddress: m.Address, SSH: m.SSH, Server: cluster.Server})
		}
	}
	return &all
}

// printPrefixed prints each line of a text behind the name of the host.
func printPrefixed(w io.Writer, host string, width int, text string) {
	for line := range strings.Lines(text) {
		fmt.Fprintf(w, "%-*s  %s\n", width, host, strings.TrimRight(line, "\r\n"))
	}
}

func printExecErrors(w io.Writer, r provision.ExecResult, width int) {
	prefixed := func(text string) { printPrefixed(w, r.Host, width, text) }
	prefixed(r.Stderr)
	if r.Lost > 0 {
		prefixed(fmt.Sprintf("warning: the output is truncated after %s, %s are missing\nhint: pass --raw, and redirect the output into a file",
			humanize.IBytes(remote.OutputLimit), humanize.IBytes(uint64(r.Lost))))
	}
	switch {
	case r.Error != "":
		prefixed("error: " + r.Error)
		if r.Hint != "" {
			prefixed("hint: " + r.Hint)
		}
	case r.ExitStatus != 0:
		prefixed(fmt.Sprintf("exit status %d", r.ExitStatus))
	}
}
