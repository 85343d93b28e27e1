package hostdata

import (
	_ "embed"
	"strings"

	"muster/provision/remote"
)

// CopyMark is a file in a directory that Copy is filling. It has the ID of the member.
const CopyMark = ".muster-copy"

// copyScript deletes only what an interrupted copy of the same member has left. The mark must not show
// up in the source: two paths can be one directory.
var copyScript = strings.ReplaceAll(copySource, "@CopyMark@", CopyMark)

//go:embed scripts/copy.sh
var copySource string

// CopyData returns the command that copies the data of a stopped member to another directory.
func CopyData(from, to, memberID, user, group string) remote.Command {
	return remote.Command{Label: "copy the data", Functions: MoveFunctions, Script: copyScript, Args: []string{from, to, memberID, user, group}}
}

// EndCopy returns the command that moves the source of a copy aside, after the member runs with the copy.
func EndCopy(from, to, aside string) remote.Command {
	return remote.Command{
		Label: "rename the former data", Functions: MoveFunctions,
		Script: `rm -f "$2/` + CopyMark + `"; put_aside "$1" "$3"`, Args: []string{from, to, aside},
	}
}
