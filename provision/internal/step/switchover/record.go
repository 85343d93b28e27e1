package switchover

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/hostdata"
	"muster/provision/remote"
)

// Record writes what a host remembers of a restore.
func Record(ctx context.Context, h *engine.Host, state actual.Restoring) error {
	line, err := json.Marshal(state)
	if err != nil {
		return fmt.Errorf("%s: record the restore: %w", h.Name, err)
	}
	file := remote.File{Path: h.Want.Paths.Restoring, Mode: 0o644, Owner: "root", Group: "root"}
	if err := h.Remote.WriteFile(ctx, file, append(line, '\n')); err != nil {
		return err
	}
	h.MarkRestoring(state)
	return nil
}

// Forget removes the working files of a restore from a host, and then its record.
func Forget(ctx context.Context, h *engine.Host) error {
	err := h.ChangeByScript(ctx, "removed "+h.Want.Paths.Restoring, RemoveAll(h))
	if err == nil {
		h.MarkRestoring(actual.Restoring{})
	}
	return err
}

// Remove returns the command that deletes Files.
func Remove(h *engine.Host) remote.Command {
	return remote.Command{Label: "remove the temporary files", Script: `rm -f -- "$@"`, Args: Files(h)}
}

// RemoveWorking returns the command that also deletes the snapshot, and what was built from it.
func RemoveWorking(h *engine.Host) remote.Command {
	c := hostdata.RemoveWorking(h.Want.Member.DataDir)
	c.Script, c.Args = c.Script+` && shift && rm -f -- "$@"`, append(c.Args, Files(h)...)
	return c
}

// RemoveAll returns the command that deletes all that only a restore needs, and some more files. The record of the
// restore goes last. The data that was moved aside stays.
func RemoveAll(h *engine.Host, more ...string) remote.Command {
	dir, paths := h.Want.Member.DataDir, h.Want.Paths
	return remote.Command{
		Label: "remove the temporary files", Functions: hostdata.WorkingFunction,
		Script: `dir=$1 record=$2; shift 2; rm -rf -- "$@" && each_working "$dir" rm -rf -- && rm -f -- "$record"`,
		Args:   slices.Concat([]string{dir, paths.Restoring, paths.Environment, hostdata.Staged(dir)}, Files(h), more),
	}
}
