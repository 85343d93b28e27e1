package provision

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"sync"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
	"muster/provision/remote"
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
}

func (e ExecOptions) command() remote.Command {
	command := remote.Command{Label: "run the command", Script: `"$@"`, Args: e.Command, AsLogin: e.AsLogin, OfUser: true}
	if len(e.Command) == 1 {
		command.Script, command.Args = e.Command[0], nil
	}
	if e.Stdin != nil {
		command.Stdin = bytes.NewReader(e.Stdin)
	}
	return command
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
	var telling sync.Mutex
	slots := make(chan struct{}, o.Concurrency)
	var wg sync.WaitGroup
	for _, h := range r.Hosts {
		wg.Go(func() {
			slots <- struct{}{}
			command := exec.command()
			command.Stdout = exec.Stdout
			result := execOn(ctx, h, command)
			<-slots
			telling.Lock()
			defer telling.Unlock()
			each(result)
		})
	}
	wg.Wait()
	return nil
}

func execOn(ctx context.Context, h *engine.Host, command remote.Command) ExecResult {
	out := ExecResult{Host: h.Name, ExitStatus: -1}
	if h.Remote == nil {
		if err := engine.Connect(ctx, h); err != nil {
			out.Error, out.Hint = err.Error(), hint.Of(err)
			return out
		}
	}
	if p := h.Remote.Privilege(); p.Problem != "" && !command.AsLogin {
		out.Error, out.Hint = p.User+" cannot become root without a password ("+p.Problem+")", "run muster on a terminal to type the password, allow sudo without a password, or pass --as-login"
		return out
	}
	command.Functions += "PATH=$PATH:" + cmp.Or(h.Server.ProgramDir, desired.OtherProgramDir) + "\n"
	h.BeginRecord(ctx) // muster cannot know whether the command changes something
	result, err := h.Remote.Run(ctx, command)
	if err != nil {
		h.RecordFailure()
	}
	out.Seconds = result.Elapsed.Seconds()
	var failed *remote.CommandError
	switch {
	case err == nil:
		out.ExitStatus, out.Stdout, out.Stderr, out.Lost = 0, result.Stdout, result.Stderr, result.Lost
	case errors.As(err, &failed):
		out.Stdout, out.Stderr, out.Lost = failed.Stdout, failed.Stderr, failed.Lost
		if out.ExitStatus = failed.ExitStatus; failed.Err != nil {
			out.ExitStatus, out.Error = -1, failed.Err.Error()
		}
	default:
		out.Error, out.Hint = err.Error(), hint.Of(err)
	}
	return out
}
