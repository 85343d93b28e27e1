package switchover

import (
	"fmt"

	"muster/provision/hint"
	"muster/provision/internal/engine"
)

// CheckToolDir returns an error if a host has no place for the temporary servers that read the data of its member.
func CheckToolDir(h *engine.Host) error {
	if r := h.Facts.Restrictions; r.ToolDir != "" || !r.Programs.ReadOnly && !r.Programs.NoExec {
		return nil
	}
	cause := fmt.Errorf("the temporary server that reads the data has no place to run: %s, /var/lib, /opt, /etc and /run "+
		"are read-only or mounted with noexec", h.Want.Programs.Dir)
	return hint.Add(cause, "mount one of them writable and without noexec, and run the same command again")
}
