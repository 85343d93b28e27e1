// Package release names the release of muster that is running.
package release

import (
	"runtime/debug"
	"strings"
)

// shortRevision is the length to which git shortens the name of a commit.
const shortRevision = 7

// Name returns the version of a tagged release, or else the commit, or else "devel".
func Name() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "devel"
	}
	if v := info.Main.Version; strings.HasPrefix(v, "v") && !strings.HasPrefix(v, "v0.0.0-") {
		return v
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= shortRevision {
			return s.Value[:shortRevision]
		}
	}
	return "devel"
}
