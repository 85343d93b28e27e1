package converge

import (
	"context"
	"fmt"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/preflight"
	"muster/provision/internal/step/switchover"
)

// checkWayBack refuses hosts on which the programs that save the replaced state could not run. That happens
// after the switch, when it is too late to refuse.
func (s *Servers) checkWayBack(ctx context.Context, found *preflight.Error, data NewData) {
	for _, h := range data.Hosts {
		need := s.toolBytes(ctx, h)
		if need == 0 || h.Facts.Data != actual.DataFilled && !data.Builds {
			continue
		}
		if err := switchover.CheckToolDir(h); err != nil {
			found.Add(h.Name, err.Error(), hint.Of(err))
		} else if free, known := h.Facts.Free["programs"]; known && free < need && h.Facts.Restrictions.ToolDir == "" {
			text := "%d MiB are free for %s, but the temporary server that reads the data needs %d MiB"
			found.Add(h.Name, fmt.Sprintf(text, free>>20, h.Want.Programs.Dir, need>>20+1), "free disk space")
		}
	}
}

// toolBytes returns the size of the temporary programs that a host needs beside the installed ones.
func (s *Servers) toolBytes(ctx context.Context, h *engine.Host) (bytes int64) {
	var binaries []string
	if (h.Unit().IsPod() || h.Server.Binary != "") && !s.Cluster.SendsSnapshots() { // the sender is a musterd
		binaries = append(binaries, "")
	}
	if h.Unit().IsPod() && s.desired.etcds[h.Name] != nil && h.Facts.MemberFile == "" {
		binaries = append(binaries, h.Server.Binary)
	}
	for _, binary := range binaries {
		// Without a musterd on the workstation, a member sends the snapshot.
		if program, err := s.programs.Find(ctx, install.ServerProgram, binary, h.Facts.Architecture()); err == nil {
			bytes += program.Size()
		}
	}
	return bytes
}
