// Package switchover keeps the files of two members on a host while a restore switches from one to the other.
// The next programs wait beside the installed ones, and the former files stay until the restore has ended.
package switchover

import (
	"context"
	"path"
	"slices"
	"strings"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/supervisor"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Both are in front of the name of the installed file. systemd and the kubelet ignore such names.
const nextMark, formerMark = ".muster-next-", ".muster-former-"

func beside(file, mark string) string { return path.Join(path.Dir(file), mark+path.Base(file)) }

// Installed returns the path that a program has after the switch.
func Installed(file string) string {
	return path.Join(path.Dir(file), strings.TrimPrefix(path.Base(file), nextMark))
}

// Former returns the path of the copy that Keep makes of a file.
func Former(file string) string { return beside(Installed(file), formerMark) }

// switched returns the files that a restore replaces in its switch.
func switched(h *engine.Host) []string {
	files := []string{h.Want.Paths.Record, h.Unit().Path}
	for _, b := range h.Want.Binaries {
		files = append(files, Installed(b.Path))
	}
	return files
}

// Files returns the paths that this package may create on a host.
func Files(h *engine.Host) (all []string) {
	for _, file := range switched(h) {
		all = append(all, beside(file, nextMark), beside(file, formerMark))
	}
	return all
}

// Divert gives the programs that the plan replaces other paths, in the plan and in what the host should have.
// The steps before the switch then install and run them there.
func Divert(h *engine.Host) {
	h.Want.Binaries = slices.Clone(h.Want.Binaries)
	for i, b := range h.Want.Binaries {
		at := slices.IndexFunc(h.Planned, func(c plan.Change) bool {
			return c.Task == plan.UploadProgram && c.Action == plan.Update && c.Name == b.Path
		})
		if at >= 0 {
			next := beside(b.Path, nextMark)
			h.Want.Binaries[i].Path, h.Planned[at].Name = next, next
		}
	}
}

// keepScript copies the files after $1. With "again" it leaves the copies that an interrupted restore has made.
const keepScript = `set -eu
how=$1
shift
for file in "$@"; do
	copy=${file%/*}/` + formerMark + `${file##*/}
	if [ -e "$file" ] && { [ "$how" != again ] || [ ! -e "$copy" ]; }; then
		next=${file%/*}/` + nextMark + `${file##*/}
		cp -a "$file" "$next" && sync "$next" && mv -fT "$next" "$copy"
	fi
done`

// Keep copies the record, the unit, and the programs that Divert has found to change. It comes before they are uploaded.
// again says that an interrupted restore may have replaced them already.
func Keep(ctx context.Context, h *engine.Host, again bool) error {
	files := []string{h.Want.Paths.Record, h.Unit().Path}
	for _, b := range h.Want.Binaries {
		if b.Path != Installed(b.Path) {
			files = append(files, Installed(b.Path))
		}
	}
	keep := remote.Command{Label: "keep the files of the old member", Script: keepScript, Args: append([]string{"again"}, files...)}
	commands := []remote.Command{keep}
	if !again {
		commands = []remote.Command{Remove(h), keep}
	}
	_, err := h.Remote.RunAll(ctx, commands)
	return err
}

// TryUnit has systemd verify the planned unit, so that it is not refused in the middle of the switch.
func TryUnit(ctx context.Context, h *engine.Host) error {
	changes := slices.ContainsFunc(h.Planned, func(c plan.Change) bool { return c.Task == plan.WriteUnit })
	for _, f := range h.Want.Files {
		if changes && f.Path == h.Unit().Path && h.Facts.Unit.Loaded && !h.Unit().IsPod() {
			file := remote.File{Path: beside(f.Path, nextMark), Mode: f.Mode, Owner: f.Owner, Group: f.Group}
			file.Check = `systemd-analyze verify --man=no "$new"`
			return h.Remote.WriteFile(ctx, file, f.Content)
		}
	}
	return nil
}

// Switch renames the programs that Divert has set aside.
func Switch(ctx context.Context, h *engine.Host) error {
	var renames []engine.Scripted
	for i, b := range h.Want.Binaries {
		if installed := Installed(b.Path); installed != b.Path {
			renames = append(renames, engine.Scripted{Sentence: "replaced " + installed, Command: remote.Command{
				Label: "replace " + installed, Script: `mv -fT "$1" "$2" && sync "${2%/*}"`, Args: []string{b.Path, installed},
			}})
			h.Want.Binaries[i].Path = installed
		}
	}
	return h.ChangeByScripts(ctx, renames)
}

const bringBackScript = `set -eu
for file in "$@"; do
	copy=${file%/*}/` + formerMark + `${file##*/}
	if [ -e "$copy" ]; then mv -fT "$copy" "$file" && sync "${file%/*}"; fi
done
unit_reload`

// BringBack returns the command that undoes all changes of the files that Keep has copied.
func BringBack(h *engine.Host) remote.Command {
	return remote.Command{
		Label: "bring the old files back", Functions: supervisor.Functions(h.Want), Script: bringBackScript, Args: switched(h),
	}
}
