package provision

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/operation/remoteexec"
	"muster/provision/inventory"
)

// ExecOptions say what is run.
type ExecOptions struct {
	// Command is a program and its arguments, or one text for the shell.
	Command []string
	// AsLogin runs it as the user who logs in, not as root.
	AsLogin bool
	// Stdin is the standard input of the command on every host.
	Stdin []byte
	// Stdout, unless it is nil, gets the whole standard output as it comes, beyond the limit of an ExecResult.
	// It is for one host. Its errors are ignored, and ExecRolling does not use it.
	Stdout io.Writer
	// Output, unless it is nil, returns where the whole output of a host is written as it comes. It takes the place
	// of Stdout. Exec calls it for several hosts at once. ExecRolling has RollingOptions.Output instead.
	Output func(host string) (stdout, stderr io.Writer)
}

// ExecResult is how a command went on one host.
type ExecResult struct {
	Host string `json:"host"`
	// ExitStatus is -1 when the command was not run, or did not say.
	ExitStatus int    `json:"exitStatus"`
	Stdout     string `json:"stdout"` // its first remote.OutputLimit bytes
	Stderr     string `json:"stderr"` // the same
	// Lost is how many bytes of both came after that, and were not kept.
	Lost int64 `json:"lost,omitempty"`
	// Error says why there is no exit status.
	Error string `json:"error,omitempty"`
	// Hint says how to correct that.
	Hint    string  `json:"hint,omitempty"`
	Seconds float64 `json:"seconds"`
	// Rebooted is set only by ExecRolling. A reboot can end a command before it has an exit status.
	Rebooted bool `json:"rebooted,omitempty"`
}

// Exec runs a command on every host, and calls each, one call at a time, as
// soon as a host has ended.
func Exec(ctx context.Context, cluster *inventory.Cluster, o Options, exec ExecOptions, each func(ExecResult)) error {
	if o = o.withDefaults(); exec.AsLogin {
		o.SSH.Sudo = nil
	}
	r, err := beginWithoutKeys("exec", cluster, o)
	if err != nil {
		return err
	}
	defer finish(r, o)
	remoteexec.OnAll(ctx, r.Run, remoteexec.Options(exec), func(result remoteexec.Result) { each(ExecResult(result)) })
	return nil
}

// DefaultReturnTimeout is the default of RollingOptions.ReturnTimeout. A server can take minutes to test its memory.
const DefaultReturnTimeout = 20 * time.Minute

// RollingOptions say how ExecRolling takes the hosts.
type RollingOptions struct {
	// Hosts are the names of controllers, and of machines under kubernetes.apiservers. None means all controllers.
	Hosts []string
	// Siblings makes the controllers of the sibling clusters count as such hosts, too.
	Siblings bool
	// ReturnTimeout bounds the wait for a host after the command has ended there.
	ReturnTimeout time.Duration
	// Drain drains a host that is a node of Kubernetes before the command, within ReturnTimeout. It uncordons
	// the node when that is ready again, unless somebody else has cordoned it.
	Drain bool
	// ConfirmPause is asked about a cluster that accepts no writes while one of its members is away. Nil to go on.
	ConfirmPause func(cluster string, voters int) (bool, error)
	// Output, unless it is nil, returns where the output of a host is written as it comes.
	Output func(host string) (stdout, stderr io.Writer)
}

// RollingError is the failure that has ended ExecRolling.
type RollingError struct {
	Err error
	// Remaining are the hosts on which the command has failed or has not run.
	Remaining []string
}

func (e *RollingError) Error() string { return e.Err.Error() }

func (e *RollingError) Unwrap() error { return e.Err }

// ExecRolling runs a command that may reboot a host or restart its member, on one host at a time. It goes on
// when the members and kube-apiservers of that host work again, including those of sibling clusters. It calls
// each for every host on which the command has run. The error of a run that began is a *RollingError.
// If a reboot cuts the command off before it has called one itself, the run goes on, and ends with an error.
func ExecRolling(
	ctx context.Context, cluster *inventory.Cluster, o Options, exec ExecOptions, how RollingOptions, each func(ExecResult),
) error {
	o = o.withDefaults()
	how.ReturnTimeout = cmp.Or(how.ReturnTimeout, DefaultReturnTimeout)
	var all []*converge.State
	for _, c := range append([]*inventory.Cluster{cluster}, cluster.Siblings()...) {
		s, err := begin("exec", c, o)
		if err != nil {
			return err
		}
		defer finish(s, o)
		all = append(all, s)
	}
	tell := func(result remoteexec.Result) { each(ExecResult(result)) }
	r, err := remoteexec.NewRolling(all, remoteexec.Options(exec), remoteexec.RollingOptions(how), tell)
	if err != nil {
		return err
	}
	if err = all[0].Do(ctx, r.Steps()...); errors.Is(err, ErrDeclined) {
		return ErrDeclined
	}
	if err != nil {
		return &RollingError{Err: withJournals(ctx, all[0].Run, err), Remaining: r.Remaining()}
	}
	return nil
}
