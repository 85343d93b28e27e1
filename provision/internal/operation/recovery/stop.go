package recovery

import (
	"context"
	"fmt"
	"time"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/operation/rotation"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/service"
	"muster/provision/internal/workstation"
	"muster/provision/remote"
	"muster/provision/snapshot"
)

// sealTimeout allows for an election.
const sealTimeout = 20 * time.Second

// Stop stops all members. If the chosen member may serve, it first blocks writes. If the files of that
// member were deleted, it also saves its data. After a failure it allows writes again.
func (r *Recovery) Stop(ctx context.Context) (err error) {
	chosen := r.Only(func(h *engine.Host) bool { return h.Name == r.chosen.Copies[0].Host })
	if err := markBegin(ctx, chosen[0]); err != nil {
		chosen[0].Warn(fmt.Sprintf("muster status will not show that this recovery has begun: %v", err))
	}
	defer func() {
		if err != nil && r.blocked {
			r.allowWrites(context.WithoutCancel(ctx))
		}
	}()
	if r.inMemory || r.mayTakeWrites(chosen[0].Name) {
		switch err := r.keepWrites(ctx, chosen[0]); {
		case err == nil:
		case r.refused:
			return err
		case r.ChangesServer:
			return hint.Add(err, "the members still run with the present server; run muster status, and then the same command again")
		case r.inMemory:
			return hint.Add(err, "the members still run, and lose their data when they stop; if no snapshot can be saved, "+r.withoutRunning())
		case ctx.Err() != nil:
			return err
		default:
			if err := r.permitUnblocked(ctx, chosen[0], err); err != nil {
				return err
			}
		}
	}
	// If writes are not blocked, the others could acknowledge them without the chosen member.
	stop := func(h *engine.Host) error { return service.Stop(ctx, h) }
	if err := r.On(r.Only(func(h *engine.Host) bool { return h != chosen[0] }), stop); err != nil {
		return err
	}
	return r.On(chosen, stop)
}

// markBegin leaves a working file, by which status knows of a recovery that ends before its switch.
func markBegin(ctx context.Context, h *engine.Host) error {
	_, err := h.Remote.Run(ctx, remote.Command{
		Label: "record the recovery", Script: `echo "muster recover has begun" >"$1"`,
		Args: []string{h.DataDir().Sibling(hostdata.RecoverySuffix)},
	})
	return err
}

// keepWrites blocks writes through a member, which answers when it has applied all earlier writes,
// and saves a snapshot if its data is only in memory.
func (r *Recovery) keepWrites(ctx context.Context, h *engine.Host) error {
	c, err := r.newClients(ctx, h)
	if err != nil {
		return err
	}
	defer c.Close()
	// A clone can pass the seal on to the original cluster, and may share its ledger.
	clone := r.seen.Of(h.Name).Clone.Present()
	if !clone {
		if err := r.blockWrites(ctx, c, h); err != nil {
			return err
		}
	}
	if !r.inMemory {
		return ctx.Err()
	}
	saved, err := r.members.SaveFrom(ctx,
		snapshot.Place{Dir: r.members.BackupDir("recover"), File: fmt.Sprintf("running-%d.db", time.Now().UnixMilli())}, h)
	if err != nil {
		return err
	}
	r.File = saved.Path
	if !clone {
		r.ledger.Update(func(e *workstation.Ledger) { e.Saved(saved.ClusterID, saved.Revision) })
	}
	return ctx.Err()
}

// newClients uses the certificates of the host if its member cannot be asked with those of the
// workstation: a renewal can restart the members.
func (r *Recovery) newClients(ctx context.Context, h *engine.Host) (*membership.Clients, error) {
	if _, err := r.members.Status(ctx, h); err != nil {
		files, err := rotation.ReadCertificates(ctx, h)
		if err != nil {
			return nil, err
		}
		r.members.CA, r.members.Client = files["ca.crt"], pki.Pair{Cert: files["healthcheck-client.crt"],
			Key: files["healthcheck-client.key"]}
	}
	return r.members.NewClients()
}

// blockWrites lets recover go on after a failure that the operator accepts, because that may be the last way to keep the data.
func (r *Recovery) blockWrites(ctx context.Context, c *membership.Clients, h *engine.Host) error {
	limited, cancel := context.WithTimeout(ctx, sealTimeout)
	defer cancel()
	r.blocked = true // also if the answer is lost
	switch err := membership.BlockWrites(limited, c, h); {
	case err == nil:
		r.Changed("stop", "blocked writes on all members")
		return nil
	case r.ChangesServer:
		return fmt.Errorf("block writes: %w", err)
	default:
		return r.permitUnblocked(ctx, h, err)
	}
}

// mayTakeWrites is false for a member that is known to have no leader.
func (r *Recovery) mayTakeWrites(host string) bool {
	h := r.seen.Of(host)
	return h.Serves() || h.Unanswered()
}

func (r *Recovery) permitUnblocked(ctx context.Context, h *engine.Host, cause error) error {
	if !r.mayTakeWrites(h.Name) {
		r.Report(engine.Warning, "stop", h.Name, fmt.Sprintf("writes cannot be blocked (%v); the last writes before the stop may be lost", cause))
		return nil
	}
	err := r.risks.Permit(ctx, converge.Risk(diagnosis.WritesNotBlocked, cause.Error()))
	r.refused = err != nil
	return err
}

func (r *Recovery) allowWrites(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, sealTimeout)
	defer cancel()
	c, err := r.members.NewClients()
	if err == nil {
		defer c.Close()
		err = membership.AllowWrites(ctx, c, r.Hosts...)
	}
	if err != nil {
		r.Report(engine.Warning, "stop", "", fmt.Sprintf("writes may still be blocked (%v); run muster status", err))
		return
	}
	r.Changed("stop", "the members accept writes again")
}

// withoutRunning names the commands that need no snapshot of a running member.
func (r *Recovery) withoutRunning() string {
	if decision := diagnosis.Rebuild(r.seen.Evidence, diagnosis.Request{Stored: true}); decision.Source != nil {
		return decision.Advice()
	}
	return "run muster restore with the last backup"
}
