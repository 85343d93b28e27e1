package restore

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"

	"muster/kvserver/report"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/install"
	"muster/provision/remote"
	"muster/templates/shellword"
)

// Transfer brings the snapshot to the hosts that have no new store yet.
type Transfer struct {
	*engine.Run
	snapshot *Snapshot
	plan     *restorePlan

	// placed has the checksum of the snapshot that this run has verified or written, by host.
	placed sync.Map
	// built are the stores that the hosts have built, in the order of the hosts.
	built []report.Prepared
}

// slowestCopy is the speed in bytes per second below which a copy between hosts is given up.
const slowestCopy = 4 << 20

// Distribute gets the snapshot to one host, and has the others copy it. Upload serves the hosts that could not.
func (s *Transfer) Distribute(ctx context.Context) error {
	hosts, first, begun := s.Only(s.needsSnapshot), s.snapshot.held.Host, time.Now()
	var err error
	switch {
	case len(hosts) == 0:
		return nil
	case first != nil:
		err = s.placeHeld(ctx)
	case len(hosts) > 1 && s.snapshot.Contents.Size >= install.WorthCopying:
		first, err = hosts[0], s.Upload(ctx, hosts[0])
	default:
		return nil
	}
	if err != nil {
		return engine.OnHost(first.Name, err)
	}
	others := slices.DeleteFunc(hosts, func(h *engine.Host) bool { return h == first })
	if s.copyFrom(ctx, first, others, time.Since(begun)) || s.snapshot.File != "" {
		return ctx.Err()
	}
	if s.snapshot.Contents.Size >= install.WorthCopying {
		s.Report(engine.Note, "distribute", "", "the snapshot goes from "+first.Name+" to the other hosts through this workstation")
	}
	if s.snapshot.File, err = s.snapshot.scratchFile(s.snapshot.Saved.Size); err != nil {
		return engine.Local(err)
	}
	_, err = s.snapshot.held.Fetch(ctx, s.snapshot.File)
	return err
}

// copyFrom reports whether all hosts have the snapshot.
func (s *Transfer) copyFrom(ctx context.Context, first *engine.Host, hosts []*engine.Host, upload time.Duration) bool {
	if len(hosts) == 0 || s.snapshot.Contents.Size < install.WorthCopying {
		return len(hosts) == 0
	}
	var copies atomic.Int64
	source := install.CopySource{
		Host: first, Program: install.ProgramPath(first, install.ClientProgram), Files: []string{Placed(first)},
		Upload: max(upload, time.Duration(s.snapshot.Contents.Size/slowestCopy)*time.Second),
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
func (s *Transfer) placeHeld(ctx context.Context) (err error) {
	held := &s.snapshot.held
	if held.IsTemporary() {
		_, err = held.Host.Remote.Run(ctx, remote.Command{
			Label: "move the snapshot", Script: `mv -fT "$1" "$2" && sync "${2%/*}/"`, Args: []string{held.Path, Placed(held.Host)},
		})
	} else {
		err = s.placeCopy(ctx, held.Host, remote.Origin{Script: shellword.Join("cat", held.Path)})
	}
	if err == nil {
		held.Path = Placed(held.Host)
		s.placed.Store(held.Host, s.snapshot.Saved.SHA256)
	}
	return err
}

func (s *Transfer) placeCopy(ctx context.Context, h *engine.Host, from remote.Origin) error {
	return s.place(ctx, h, func(ctx context.Context, file remote.File) error {
		defer datasource.Held{Host: h, Path: hostdata.Arriving(file.Path)}.ShowGrowth(ctx, s.snapshot.Contents.Size)()
		return h.Remote.WriteCopy(ctx, file, s.snapshot.FileSum, s.snapshot.Contents.Size, from)
	})
}

// Upload places the snapshot on the host. The members go on meanwhile.
func (s *Transfer) Upload(ctx context.Context, h *engine.Host) error {
	if !s.needsSnapshot(h) {
		return nil
	}
	return s.place(ctx, h, func(ctx context.Context, file remote.File) error {
		f, err := os.Open(s.snapshot.File)
		if err != nil {
			return engine.Local(err)
		}
		defer f.Close()
		return h.Remote.WriteFrom(ctx, file, s.snapshot.FileSum,
			&engine.Counted{Reader: f, Total: s.snapshot.Contents.Size, Tell: h.Progress("snapshot")})
	})
}

// needsSnapshot is false for a host whose store Advance has completed.
func (s *Transfer) needsSnapshot(h *engine.Host) bool {
	return s.plan.course().Hosts[h.Name].Snapshot && !s.hasStore(h)
}

// place calls write unless the host has the snapshot.
func (s *Transfer) place(ctx context.Context, h *engine.Host, write func(context.Context, remote.File) error) error {
	file := remote.File{Path: Placed(h), Mode: 0o640, Owner: "root", Group: h.Want.Account.Group}
	sum, isPlaced := s.snapshot.FileSum, s.hasFile
	if s.plan.course().Builds { // the build verifies the content
		sum, isPlaced, file.Check = s.snapshot.Saved.SHA256, s.hasSnapshot, datasource.EndsWith(s.snapshot.Saved.SHA256)
	}
	if placed, _ := s.placed.Load(h); placed == sum {
		return nil
	}
	has, err := isPlaced(ctx, h)
	if !has && err == nil {
		sentence := fmt.Sprintf("copied the snapshot to %s (%s)", file.Path, humanize.IBytes(uint64(s.snapshot.Contents.Size)))
		err = h.Change(ctx, sentence, func(ctx context.Context) error { return write(ctx, file) })
	}
	if err == nil {
		s.placed.Store(h, sum)
	}
	return err
}

func (s *Transfer) hasSnapshot(ctx context.Context, h *engine.Host) (bool, error) {
	return placedOn(h).Is(ctx, s.snapshot.Saved.SHA256)
}

func (s *Transfer) hasFile(ctx context.Context, h *engine.Host) (bool, error) {
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "look for the snapshot", Functions: remote.ChecksumFunction,
		Script: `if [ -e "$1" ]; then checksum < "$1"; fi`, Args: []string{Placed(h)},
	})
	return strings.HasPrefix(result.Stdout, s.snapshot.FileSum), err
}

func placedOn(h *engine.Host) datasource.Held { return datasource.Held{Host: h, Path: Placed(h)} }

func (s *Transfer) builtOn(h *engine.Host) *report.Prepared {
	return &s.built[slices.Index(s.Hosts, h)]
}

// hasStore reports whether a musterd has built its store in this run.
func (s *Transfer) hasStore(h *engine.Host) bool {
	return len(s.built) > 0 && *s.builtOn(h) != report.Prepared{}
}

// Placed is where the snapshot lies on a host: on the disk of the data directory, where
// there has to be room anyway.
func Placed(h *engine.Host) string { return h.DataDir().Sibling(hostdata.SnapshotSuffix) }
