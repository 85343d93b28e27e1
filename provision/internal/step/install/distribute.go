package install

import (
	"context"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/plan"
	"muster/provision/remote"
)

// DistributePlanned is Distribute for the programs that the plan uploads.
func (p Programs) DistributePlanned(r *engine.Run) func(context.Context) error {
	return func(ctx context.Context) error {
		p.Distribute(ctx, r, r.Hosts, func(h *engine.Host, b desired.Binary) bool {
			return slices.ContainsFunc(h.Planned, func(c plan.Change) bool { return c.Task == plan.UploadProgram && c.Name == b.Path })
		})
		return ctx.Err()
	}
}

// Distribute sends programs that several hosts lack over a slow link only once, and has the hosts
// copy them into their directories for uploads. It installs nothing, and leaves all failures to the
// uploads that follow.
func (p Programs) Distribute(ctx context.Context, r *engine.Run, hosts []*engine.Host, wanted func(*engine.Host, desired.Binary) bool) {
	lacks := map[*engine.Host][]program{}
	for _, h := range hosts {
		for _, b := range h.Want.Binaries {
			if !wanted(h, b) {
				continue
			}
			if content, err := p.For(ctx, h, b); err == nil && content.Size() >= WorthCopying && h.Facts.Files[b.Path].SHA256 != content.SHA256() {
				lacks[h] = append(lacks[h], program{path.Base(b.Path), content})
			}
		}
	}
	for i, first := range hosts {
		programs := lacks[first]
		others := slices.DeleteFunc(slices.Clone(hosts[i+1:]), func(h *engine.Host) bool { return !slices.Equal(lacks[h], programs) })
		if len(programs) == 0 || len(others) == 0 {
			continue
		}
		for _, h := range others {
			delete(lacks, h)
		}
		if !first.Remote.Slow() {
			continue
		}
		source, err := stage(ctx, first, programs)
		if err != nil {
			r.Log.Debug("the binaries are not distributed", "error", err)
			continue
		}
		source.Copy(ctx, r, others, func(h *engine.Host, origins []remote.Origin) error {
			var copies errgroup.Group
			for i, program := range programs {
				copies.Go(func() error { return h.Remote.StageCopy(ctx, program.name, program.content, origins[i]) })
			}
			return copies.Wait()
		})
	}
}

type program struct {
	name    string
	content *remote.Payload
}

// stage sends programs to the host that the others copy from.
func stage(ctx context.Context, h *engine.Host, programs []program) (CopySource, error) {
	source, begun := CopySource{Host: h, AsLogin: true, Files: make([]string, len(programs))}, time.Now()
	var uploads errgroup.Group
	for i, program := range programs {
		uploads.Go(func() (err error) {
			source.Files[i], err = h.Remote.Stage(ctx, program.name, program.content, h.Progress(program.name))
			return err
		})
	}
	err := uploads.Wait()
	source.Upload = time.Since(begun)
	for _, b := range h.Want.Binaries {
		if b.Program != "musterctl" {
			continue
		}
		source.Program = b.Path
		if at := slices.IndexFunc(programs, func(p program) bool { return p.name == path.Base(b.Path) }); at >= 0 {
			source.Program = source.Files[at]
		}
	}
	return source, err
}
