package heal

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/membership"
)

// Defragmentation frees the unused space in the files of an etcd.
type Defragmentation struct {
	*converge.State
	// Done are the hosts whose member was defragmented.
	Done []string

	tried []string
}

// Steps first look without a lock, because on most days nothing is to do. unreachable is as in converge.ReadOptions.
func (d *Defragmentation) Steps(unreachable []error) []engine.Step {
	var due bool
	return []engine.Step{
		engine.Call(func(ctx context.Context) {
			h, _ := d.next(ctx, unreachable)
			due = h != nil
		}),
		engine.When(func() bool { return due },
			engine.Once("lock", d.Lock),
			shared.LookAtAPIServersStep(d.Run),
			engine.Once("defragment", d.all),
		),
	}
}

// next reads the cluster again, and returns the member to defragment now; nil if there is none, or the cluster cannot spare it.
// The latter is only a note: status reports each fault, and a small cluster would fail its job every day.
func (d *Defragmentation) next(ctx context.Context, unreachable []error) (*engine.Host, diagnosis.Evidence) {
	seen := d.Observer.ReadCluster(ctx, converge.ReadOptions{Unreachable: unreachable, SkipDataSources: true})
	left := slices.DeleteFunc(seen.Fragmented(), func(name string) bool { return slices.Contains(d.tried, name) })
	if len(left) == 0 {
		return nil, seen.Evidence
	}
	h := d.Only(func(h *engine.Host) bool { return h.Name == left[0] })[0]
	err := diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Defragment, Names: left[:1]}, seen.Evidence)
	if f, blocked := seen.Findings.Blocking(); blocked {
		err = hint.Add(errors.New(f.What), f.Remedy)
	}
	if err != nil {
		d.Report(engine.Note, "defragment", h.Name, leftOut(err))
		return nil, seen.Evidence
	}
	return h, seen.Evidence
}

func leftOut(cause error) string {
	text := "not defragmented: " + cause.Error()
	if fix := hint.Of(cause); fix != "" {
		text += "; " + fix
	}
	return text
}

// all ends at the first failure, so that one fault never reaches a second member.
func (d *Defragmentation) all(ctx context.Context) error {
	for {
		h, seen := d.next(ctx, nil)
		if h == nil {
			return ctx.Err()
		}
		d.tried = append(d.tried, h.Name)
		if err := d.one(ctx, h, seen); err != nil {
			return engine.OnHost(h.Name, err)
		}
	}
}

func (d *Defragmentation) one(ctx context.Context, h *engine.Host, seen diagnosis.Evidence) error {
	db, _ := seen.Of(h.Name).Database()
	if err := membership.CheckCopyRoom(ctx, h, db.InUse); err != nil {
		h.Warn(leftOut(err))
		return nil
	}
	outage := kube.Outage{Member: h.Name, Voters: len(seen.Voters()), Accept: func(r *diagnosis.Refusal) error { return r }}
	working, err := d.Kubernetes.ControlPlane().BeforeOutage(ctx, outage)
	if refusal, refused := errors.AsType[*diagnosis.Refusal](err); refused {
		h.Note(leftOut(refusal))
		return nil
	}
	if err != nil {
		return err
	}
	sentence := fmt.Sprintf("defragmented the member: %s of %s were in use",
		humanize.IBytes(uint64(db.InUse)), humanize.IBytes(uint64(db.FileSize)))
	if err := h.Change(ctx, sentence, func(ctx context.Context) error { return d.Members.Defragment(ctx, h) }); err != nil {
		return err
	}
	d.Done = append(d.Done, h.Name)
	return working.Await(ctx)
}
