package hostdata

import (
	_ "embed"

	"muster/provision/base/section"
	"muster/provision/remote"
)

// The start guard keeps a member that has run from starting without its data.
//
// It is a symbolic link beside the record of the host. It leads to a file that the member
// has for as long as it has data. While the link leads nowhere, the member does not start: its unit
// tests the link before each start, and its pod has the link as a volume, for which no container
// runtime creates a container. Both try again, so the member starts when its data is back.
// Without the link the member may start empty; a container runtime creates a directory there.
//
// The server knows nothing of this, so it works for every musterd and for etcd.

// GuardFunction is the shell function guard_target DIR LINK, which prints where the link should lead.
// The files are those by which musterd and etcd decide that they are not new. If neither exists,
// the link stays as it is: what is left of the data must not pass for all of it.
var GuardFunction = section.Functions + guardSource

//go:embed scripts/guard.sh
var guardSource string

const setGuardScript = `set -eu
new=${2%/*}/.muster-new-${2##*/}
ln -sfn "${3:-$(guard_target "$1" "$2")}" "$new"
[ -L "$2" ] || [ ! -d "$2" ] || rmdir "$2"
mv -fT "$new" "$2"
sync "${2%/*}"`

// SetGuard returns the command that creates the link. A running member is not disturbed.
func SetGuard(dir, link string) remote.Command {
	return remote.Command{Label: "create " + link, Functions: GuardFunction, Script: setGuardScript, Args: []string{dir, link}}
}

// CloseGuard returns the command that holds a member back until the guard is lifted, whatever data it has.
func CloseGuard(dir, link string) remote.Command {
	c := SetGuard(dir, link)
	c.Args = append(c.Args, dir+"/member.not-started")
	return c
}

// LiftGuard returns a script that removes the link, and ends the shell if that fails.
func LiftGuard(link string) string {
	return `if [ -L ` + link + ` ]; then rm -f ` + link + ` || exit; fi` + "\n"
}
