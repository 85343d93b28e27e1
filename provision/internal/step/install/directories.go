package install

import (
	"context"
	"fmt"
	"slices"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Directories creates directories and gives existing ones their mode and owner. Of their content
// it changes only the owner of the member's data.
func Directories(ctx context.Context, h *engine.Host) error {
	return directories(ctx, h, h.Take(plan.MakeDirectory))
}

// PlannedDataDirectory creates the data directory of a member that replaces another one.
func PlannedDataDirectory(ctx context.Context, h *engine.Host) error {
	return directories(ctx, h, h.Take(plan.MakeDataDirectory))
}

func directories(ctx context.Context, h *engine.Host, changes []plan.Change) error {
	wanted := slices.Clone(h.Want.Directories)
	if h.Want.Backup != nil {
		wanted = append(wanted, h.Want.Backup.Directory)
	}
	var scripts []engine.Scripted
	var data bool
	for _, c := range changes {
		d := wanted[slices.IndexFunc(wanted, func(d desired.Directory) bool { return d.Path == c.Name })]
		sentence := "created " + d.Path
		if c.Action != plan.Create {
			sentence = fmt.Sprintf("set %s to mode %04o and owner %s:%s", d.Path, d.Mode.Perm(), d.Owner, d.Group)
		}
		scripts, data = append(scripts, engine.Scripted{Sentence: sentence, Command: makeDirectory(h, d)}), data || d.Data
	}
	err := h.ChangeByScripts(ctx, scripts)
	if err == nil && data && h.Facts.Data == actual.DataAbsent {
		h.MarkData(actual.DataEmpty)
	}
	return err
}

// DataDirectory creates the data directory if it was moved away, or as planned.
func DataDirectory(ctx context.Context, h *engine.Host) error {
	if err := PlannedDataDirectory(ctx, h); err != nil {
		return err
	}
	for _, d := range h.Want.Directories {
		if d.Data && h.Facts.Data == actual.DataAbsent {
			return directories(ctx, h, []plan.Change{{Action: plan.Create, Name: d.Path}})
		}
	}
	return nil
}

func makeDirectory(h *engine.Host, d desired.Directory) remote.Command {
	var reclaim string
	disowned := h.Facts.Record.ClusterID != "" && h.Facts.Files[d.Path].Owner != d.Owner
	if d.Data && (h.Facts.Record.Reclaimed() || disowned) && h.Facts.Data == actual.DataFilled {
		reclaim = `chown -R "$3:$4" "$1" && ` // the user has another number now, or a person has changed the owner
	}
	return remote.Command{
		Label:  "create " + d.Path,
		Script: reclaim + `umask 022 && mkdir -p "${1%/*}/" && install -d -m "$2" -o "$3" -g "$4" "$1"`, // the server must get through new parents
		Args:   []string{d.Path, fmt.Sprintf("%04o", d.Mode.Perm()), d.Owner, d.Group},
	}
}
