package oldetcd

import (
	"context"

	"muster/provision/internal/engine"
	"muster/provision/remote"
)

// An adoption can leave the old data in another directory than the member's. Moving that data away
// would not do: etcd creates a cluster in an empty directory.

// blocker is a directory that etcd takes for the last file of its log. etcd cannot read it, and exits.
const blocker = "ffffffffffffffff-ffffffffffffffff.wal"

// usableScript leaves out a database that was written after the record $2: somebody uses the
// directory for another etcd.
const usableScript = `if [ -d "$1/member" ] && [ ! -e "$1/member/wal/` + blocker + `" ] && ! [ "$1/member/snap/db" -nt "$2" ]; then
	echo usable
fi`

// retireScript puts a file in the place of the directory member if the log is elsewhere (--wal-dir).
const retireScript = `set -eu
if [ -d "$1/member/wal" ]; then
	mkdir -p "$1/member/wal/` + blocker + `"
	sync "$1/member/wal"
else
	mv -fT "$1/member" "$1/member.before-muster"
	: >"$1/member"
	sync "$1"
fi`

// OldDataUsable reports whether etcd could start on the host with its data from before the adoption.
func OldDataUsable(ctx context.Context, h *engine.Host) (bool, error) {
	old := h.Facts.Adoption
	if !old.Done || old.InPlace || old.Returning != "" || old.DataDir == h.Want.Member.DataDir {
		return false, nil
	}
	result, err := h.Remote.Run(ctx, remote.Command{Label: "look at the data of the old etcd", Script: usableScript, Args: []string{old.DataDir, h.Want.Paths.Adoption}})
	return err == nil && result.Stdout != "", err
}

// Retire guards the old unit and makes such data unusable. It deletes none of the data, which
// adopt --undo replaces as a whole.
func Retire(ctx context.Context, h *engine.Host) error {
	if err := guardUnit(ctx, h); err != nil {
		return err
	}
	if usable, err := OldDataUsable(ctx, h); !usable {
		return err
	}
	dir := h.Facts.Adoption.DataDir
	return h.ChangeByScript(ctx, "marked the old data in "+dir+", so that etcd does not start with it", remote.Command{
		Label: "mark the data of the old etcd", Script: retireScript, Args: []string{dir},
	})
}
