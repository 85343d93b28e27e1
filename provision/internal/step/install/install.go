// Package install makes the planned changes of a host: it takes them from Host.Planned and
// does not compare the host with anything itself.
package install

import (
	"context"
	"fmt"
	"io/fs"
	"slices"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/plan"
	"muster/provision/remote"
)

// markRestart records on the host, before a file is changed, that the running member must be
// restarted because of it, and where that member answers.
func markRestart(ctx context.Context, h *engine.Host, path string) error {
	if h.Facts.RestartPending || !h.Facts.Unit.Running() || !slices.Contains(h.Unit().RestartOn, path) {
		return nil
	}
	serving := actual.Endpoints{Client: h.Serving.ClientURL, Metrics: h.Serving.MetricsURL}
	_, err := h.Remote.Run(ctx, remote.Command{
		Label: "record that the member must be restarted", Script: `printf '%s\n' "$2" >"$1"`, Args: []string{h.Want.Paths.RestartMark, serving.String()},
	})
	h.MarkRestartDue(err == nil)
	return err
}

// setAttributes corrects the mode and the owner of programs, or of files, whose content is right.
func setAttributes(ctx context.Context, h *engine.Host, programs bool) error {
	var changes []engine.Scripted
	for _, c := range h.Take(plan.SetAttributes) {
		if (c.Kind == plan.Program) != programs {
			h.Planned = append(h.Planned, c)
			continue
		}
		mode, owner, group := attributes(h, c.Name)
		changes = append(changes, engine.Scripted{Sentence: fmt.Sprintf("set %s to mode %04o and owner %s:%s", c.Name, mode, owner, group), Command: remote.Command{
			Label:  "set the mode and the owner of " + c.Name,
			Script: `chown "$3" "$1" && chmod "$2" "$1"`,
			Args:   []string{c.Name, fmt.Sprintf("%04o", mode), owner + ":" + group},
		}})
	}
	return h.ChangeByScripts(ctx, changes)
}

// attributes returns the mode and the owner that a file or program should have.
func attributes(h *engine.Host, path string) (mode fs.FileMode, owner, group string) {
	for _, b := range h.Want.Binaries {
		if b.Path == path {
			return b.Mode.Perm(), b.Owner, b.Group
		}
	}
	files := h.Want.Files
	if h.Want.Backup != nil {
		files = slices.Concat(files, h.Want.Backup.Files)
	}
	for _, f := range files {
		if f.Path == path {
			return f.Mode.Perm(), f.Owner, f.Group
		}
	}
	return 0o600, "root", "root"
}
