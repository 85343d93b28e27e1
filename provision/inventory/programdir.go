package inventory

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

func (d *document) checkProgramDir(field string, s Server) {
	const example = "write a directory such as /opt/bin"
	dir := s.ProgramDir
	inside := func(parent string) bool { return parent != "" && strings.HasPrefix(dir+"/", parent+"/") }
	switch {
	case !d.given(field):
	case !path.IsAbs(dir) || !pathShape.MatchString(dir) || dir == "/":
		d.problem(field, fmt.Sprintf("%q is not an absolute path of letters, digits, dots, hyphens and underscores", printable(dir)), example)
	case path.Clean(dir) != dir:
		d.problem(field, fmt.Sprintf("%q is not a normalized path", dir), "write "+path.Clean(dir))
	case slices.ContainsFunc([]string{"/dev", "/home", "/proc", "/root", "/run", "/sys", "/tmp", "/var/run", "/var/tmp"}, inside):
		d.problem(field, fmt.Sprintf("%q is emptied at boot, or hidden from the server by its unit", dir), example)
	case inside(s.DataDir):
		d.problem(field, fmt.Sprintf("%q is in the data directory", dir), example)
	}
}
