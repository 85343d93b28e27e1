// Package remoteexec runs a command of the operator on the hosts: on all at once, or on one at a time while the cluster serves.
package remoteexec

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
	"muster/provision/remote"
)

// Options are as in provision.ExecOptions.
type Options struct {
	Command []string
	AsLogin bool
	Stdin   []byte
	Stdout  io.Writer
	Output  func(host string) (stdout, stderr io.Writer)
}

// Result is as provision.ExecResult.
type Result struct {
	Host       string
	ExitStatus int
	Stdout     string
	Stderr     string
	Lost       int64
	Error      string
	Hint       string
	Seconds    float64
	Rebooted   bool
}

// OnAll runs a command on every host, and calls each, one call at a time, as soon as a host has ended.
func OnAll(ctx context.Context, r *engine.Run, exec Options, each func(Result)) {
	var telling sync.Mutex
	slots := make(chan struct{}, r.Concurrency)
	var wg sync.WaitGroup
	for _, h := range r.Hosts {
		wg.Go(func() {
			slots <- struct{}{}
			command := exec.command()
			command.Stdout = exec.Stdout
			if exec.Output != nil {
				command.Stdout, command.Stderr = exec.Output(h.Name)
			}
			result := execOn(ctx, h, command)
			<-slots
			telling.Lock()
			defer telling.Unlock()
			each(result)
		})
	}
	wg.Wait()
}

func (e Options) command() remote.Command {
	command := remote.Command{Label: "run the command", Script: `"$@"`, Args: e.Command, AsLogin: e.AsLogin, OfUser: true}
	if len(e.Command) == 1 {
		command.Script, command.Args = e.Command[0], nil
	}
	if e.Stdin != nil {
		command.Stdin = bytes.NewReader(e.Stdin)
	}
	return command
}

func execOn(ctx context.Context, h *engine.Host, command remote.Command) Result {
	out := Result{Host: h.Name, ExitStatus: -1}
	if h.Remote == nil {
		if err := engine.Connect(ctx, h); err != nil {
			out.Error, out.Hint = err.Error(), hint.Of(err)
			return out
		}
	}
	if p := h.Remote.Privilege(); p.Problem != "" && !command.AsLogin {
		out.Error = p.User + " cannot become root without a password (" + p.Problem + ")"
		out.Hint = "run muster on a terminal to type the password, allow sudo without a password, or pass --as-login"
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
