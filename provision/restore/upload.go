package restore

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/internal/spread"
	"muster/provision/observed"
	"muster/provision/remote"
)

// Distribute sends the snapshot over a slow link only to one host, and has the others copy it. Upload
// serves the hosts that could not.
func (s *Restore) Distribute(ctx context.Context) error {
	hosts := s.Only(s.needsSnapshot)
	if len(hosts) < 2 || s.Contents.Size < spread.Worthwhile || !hosts[0].Remote.Slow() {
		return nil
	}
	first, begun := hosts[0], time.Now()
	if err := s.Upload(ctx, first); err != nil {
		return engine.OnHost(first.Name, err)
	}
	source := spread.Source{Host: first, Program: converge.ProgramPath(first, converge.ClientProgram), Files: []string{Placed(first)}, Upload: time.Since(begun)}
	source.Copy(ctx, s.Run, hosts[1:], func(h *engine.Host, origins []remote.Origin) error {
		return s.place(ctx, h, func(ctx context.Context, file remote.File) error {
			return h.Remote.WriteCopy(ctx, file, s.FileSum, s.Contents.Size, origins[0])
		})
	})
	return ctx.Err()
}

// Upload places the snapshot on the host. The members go on meanwhile.
func (s *Restore) Upload(ctx context.Context, h *engine.Host) error {
	if !s.needsSnapshot(h) {
		return nil
	}
	return s.place(ctx, h, func(ctx context.Context, file remote.File) error {
		f, err := os.Open(s.File)
		if err != nil {
			return engine.Local(err)
		}
		defer f.Close()
		return h.Remote.WriteFrom(ctx, file, s.FileSum, &engine.Counted{Reader: f, Total: s.Contents.Size, Tell: h.Progress("snapshot")})
	})
}

func (s *Restore) needsSnapshot(h *engine.Host) bool {
	return !s.continues(h) || !h.Facts.Unit.Running() || h.Facts.Data != observed.DataFilled
}

// place calls write unless the host has the snapshot.
func (s *Restore) place(ctx context.Context, h *engine.Host, write func(context.Context, remote.File) error) error {
	file := remote.File{Path: Placed(h), Mode: 0o640, Owner: "root", Group: h.Want.Account.Group}
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "look for the snapshot", Functions: remote.ChecksumFunction, Script: `if [ -e "$1" ]; then checksum < "$1"; fi`, Args: []string{file.Path},
	})
	if err != nil || strings.HasPrefix(result.Stdout, s.FileSum) {
		return err
	}
	sentence := fmt.Sprintf("copied the snapshot to %s (%s)", file.Path, humanize.IBytes(uint64(s.Contents.Size)))
	return h.Change(ctx, sentence, func(ctx context.Context) error { return write(ctx, file) })
}
