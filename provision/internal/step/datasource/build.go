package datasource

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/remote"
)

// CanBuild reports whether all hosts get a musterd that starts with a store which was built before.
func CanBuild(hosts []*engine.Host) bool {
	return !slices.ContainsFunc(hosts, func(h *engine.Host) bool { return h.Server.Binary != "" })
}

// InUse has the host of a snapshot compute what a musterd counts for its quota after a restore that begins at a
// revision; 0 for that of the snapshot.
func (r *Reader) InUse(ctx context.Context, s *Run, f Held, revision int64) (int64, error) {
	program, err := r.Program(ctx, s, f.Host)
	if err != nil {
		return 0, err
	}
	result, err := f.Host.Remote.Run(ctx, remote.Command{
		Label: "measure the snapshot", Script: `exec "$@"`,
		Args: []string{program, "prepare", "--in-use", fmt.Sprint("--revision=", revision), f.Path},
	})
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(result.Stdout), 10, 64)
}

// SwitchTime is the part of a pause that does not depend on the data: stopping, starting and an election.
func SwitchTime(pod bool) time.Duration {
	if pod {
		return 12 * time.Second
	}
	return 4 * time.Second
}

// BuiltDir is where a host builds the store.
func BuiltDir(h *engine.Host) string { return h.DataDir().Sibling(hostdata.UnpackedSuffix) }

// Build is a musterd that builds a store. It must end with Finish.
type Build struct {
	input         *io.PipeWriter
	loaded, ended chan struct{}
	result        report.Prepared
	err           error
}

// StartBuild runs musterd prepare for a snapshot, on the host that has it.
func (r *Reader) StartBuild(ctx context.Context, s *Run, f Held, flags ...string) *Build {
	input, feed := io.Pipe()
	b := &Build{input: feed, loaded: make(chan struct{}), ended: make(chan struct{})}
	go func() {
		defer close(b.ended)
		defer input.Close() //nolint:errcheck // a pipe has no errors
		var program string
		if program, b.err = r.Program(ctx, s, f.Host); b.err != nil {
			return
		}
		b.result, b.err = prepared(runMetered(ctx, f.Host, remote.Command{
			Label: "build the new database", Script: `umask 077; exec "$@"`,
			Args:  append(append([]string{program, "prepare"}, flags...), f.Path, BuiltDir(f.Host)),
			Stdin: input, Stdout: onOutput(sync.OnceFunc(func() { close(b.loaded) })),
		}))
	}()
	return b
}

func prepared(result remote.Result, err error) (p report.Prepared, _ error) {
	if failed, ok := errors.AsType[*remote.CommandError](err); ok {
		if _, text, found := strings.Cut(failed.Stderr, "error: "); found {
			cause, _, _ := strings.Cut(text, "\n")
			return p, fmt.Errorf("%s: %s", failed.Host, cause)
		}
	}
	if err == nil {
		lines := strings.Split(strings.TrimSpace(result.Stdout), "\n")
		err = json.Unmarshal([]byte(lines[len(lines)-1]), &p)
	}
	return p, err
}

type onOutput func()

func (f onOutput) Write(p []byte) (int, error) {
	if len(p) > 0 {
		f()
	}
	return len(p), nil
}

// Loaded waits until a build with the flag --await-sequel needs that sequel.
func (b *Build) Loaded() error {
	select {
	case <-b.loaded:
		return nil
	case <-b.ended:
		return b.err
	}
}

// Finish sends the sequel, unless that is nil, and waits for the end.
func (b *Build) Finish(sequel io.Reader) (report.Prepared, error) {
	if sequel != nil {
		_, _ = io.Copy(b.input, sequel) // musterd refuses a part
	}
	_ = b.input.Close()
	<-b.ended
	return b.result, b.err
}
