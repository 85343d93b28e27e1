package restore

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/install"
	"muster/provision/remote"
	"muster/templates/shellword"
)

// slowestCopy is the speed in bytes per second below which a copy between hosts is given up.
const slowestCopy = 4 << 20

// Distribute gets the snapshot to one host, and has the others copy it. Upload serves the hosts that could not.
func (s *Restore) Distribute(ctx context.Context) error {
	hosts, first, begun := s.Only(s.needsSnapshot), s.supply.held.Host, time.Now()
	var err error
	switch {
	case len(hosts) == 0:
		return nil
	case first != nil:
		err = s.placeHeld(ctx)
	case len(hosts) > 1 && s.Contents.Size >= install.WorthCopying:
		first, err = hosts[0], s.Upload(ctx, hosts[0])
	default:
		return nil
	}
	if err != nil {
		return engine.OnHost(first.Name, err)
	}
	others := slices.DeleteFunc(hosts, func(h *engine.Host) bool { return h == first })
	if s.copyFrom(ctx, first, others, time.Since(begun)) || s.File != "" {
		return ctx.Err()
	}
	if s.Contents.Size >= install.WorthCopying {
		s.Report(engine.Note, "distribute", "", "the snapshot goes from "+first.Name+" to the other hosts through this workstation")
	}
	if s.File, err = s.scratchFile(s.Saved.Size); err != nil {
		return engine.Local(err)
	}
	_, err = s.supply.held.Fetch(ctx, s.File)
	return err
}

// copyFrom reports whether all hosts have the snapshot.
func (s *Restore) copyFrom(ctx context.Context, first *engine.Host, hosts []*engine.Host, upload time.Duration) bool {
	if len(hosts) == 0 || s.Contents.Size < install.WorthCopying {
		return len(hosts) == 0
	}
	var copies atomic.Int64
	source := install.CopySource{
		Host: first, Program: install.ProgramPath(first, install.ClientProgram), Files: []string{Placed(first)},
		Upload: max(upload, time.Duration(s.Contents.Size/slowestCopy)*time.Second),
	}
	source.Copy(ctx, s.Run, hosts, func(h *engine.Host, origins []remote.Origin) error {
		err := s.placeCopy(ctx, h, origins[0])
		if err == nil {
			copies.Add(1)
		}
		return err
	})
	return copies.Load() == int64(len(hosts))
}

// placeHeld places the snapshot on the host that has it.
func (s *Restore) placeHeld(ctx context.Context) (err error) {
	held := &s.supply.held
	if held.IsTemporary() {
		_, err = held.Host.Remote.Run(ctx, remote.Command{Label: "move the snapshot", Script: `mv -fT "$1" "$2" && sync "${2%/*}/"`, Args: []string{held.Path, Placed(held.Host)}})
	} else {
		err = s.placeCopy(ctx, held.Host, remote.Origin{Script: shellword.Join("cat", held.Path)})
	}
	if err == nil {
		held.Path = Placed(held.Host)
		s.supply.placed.Store(held.Host, s.Saved.SHA256)
	}
	return err
}

func (s *Restore) placeCopy(ctx context.Context, h *engine.Host, from remote.Origin) error {
	return s.place(ctx, h, func(ctx context.Context, file remote.File) error {
		defer datasource.Held{Host: h, Path: hostdata.Arriving(file.Path)}.ShowGrowth(ctx, s.Contents.Size)()
		return h.Remote.WriteCopy(ctx, file, s.FileSum, s.Contents.Size, from)
	})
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

// needsSnapshot is false for a host whose store Advance has completed.
func (s *Restore) needsSnapshot(h *engine.Host) bool {
	return s.plan().Hosts[h.Name].Snapshot && !s.hasStore(h)
}

// place calls write unless the host has the snapshot.
func (s *Restore) place(ctx context.Context, h *engine.Host, write func(context.Context, remote.File) error) error {
	file := remote.File{Path: Placed(h), Mode: 0o640, Owner: "root", Group: h.Want.Account.Group}
	sum, isPlaced := s.FileSum, s.hasFile
	if s.plan().Builds { // the build verifies the content
		sum, isPlaced, file.Check = s.Saved.SHA256, s.hasSnapshot, datasource.EndsWith(s.Saved.SHA256)
	}
	if placed, _ := s.supply.placed.Load(h); placed == sum {
		return nil
	}
	has, err := isPlaced(ctx, h)
	if !has && err == nil {
		sentence := fmt.Sprintf("copied the snapshot to %s (%s)", file.Path, humanize.IBytes(uint64(s.Contents.Size)))
		err = h.Change(ctx, sentence, func(ctx context.Context) error { return write(ctx, file) })
	}
	if err == nil {
		s.supply.placed.Store(h, sum)
	}
	return err
}

func (s *Restore) hasSnapshot(ctx context.Context, h *engine.Host) (bool, error) {
	return placedOn(h).Is(ctx, s.Saved.SHA256)
}

func (s *Restore) hasFile(ctx context.Context, h *engine.Host) (bool, error) {
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "look for the snapshot", Functions: remote.ChecksumFunction, Script: `if [ -e "$1" ]; then checksum < "$1"; fi`, Args: []string{Placed(h)},
	})
	return strings.HasPrefix(result.Stdout, s.FileSum), err
}

func placedOn(h *engine.Host) datasource.Held { return datasource.Held{Host: h, Path: Placed(h)} }
