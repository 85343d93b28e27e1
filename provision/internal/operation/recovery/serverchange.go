package recovery

import (
	"context"
	"errors"
	"slices"
	"strings"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/preflight"
	"muster/provision/internal/step/service"
)

// hasAllWrites stands for the question of a recovery in a change of the server, which must lose nothing.
func hasAllWrites(found Choice) (bool, error) {
	var cause string
	switch {
	case len(found.Without) > 0:
		cause = "the data on " + strings.Join(found.Without, ", ") + " cannot be read"
	case slices.ContainsFunc(found.Copies, found.isOther):
		cause = "the members have different timelines"
	default:
		return true, nil
	}
	return false, hint.Add(errors.New("the server is not changed, because writes could be lost: "+cause),
		"set server.binary back, and repair the cluster as muster status says")
}

// PrepareChange takes the place of RefuseQuorum in a change of the server. It does all that can come before the stop.
func (r *Recovery) PrepareChange(ctx context.Context) error {
	var size, inUse int64
	for _, v := range r.observer.Roster.Views {
		size, inUse = max(size, v.DBSize), max(inUse, v.DBInUse)
	}
	need := size + restore.Room(size) // with the snapshot that is made of the data
	found, err := preflight.Examiner{Run: r.Run, Store: r.pki}.Examine(r.Hosts, func(e *preflight.Exam) error {
		datasource.CheckRoom(e, "the migration to another server", need)
		return nil
	})
	if err != nil {
		return err
	}
	if err := found.OrNil(); err != nil {
		return err
	}
	// The two servers count a little differently. The restore measures the snapshot, but only after the stop.
	data := converge.NewData{Hosts: r.Hosts, Size: size, InUse: func(context.Context, bool) (int64, error) { return inUse, nil }}
	if err := r.servers.CheckOutcome(ctx, data); err != nil {
		return err
	}
	r.fromMember = slices.ContainsFunc(r.Hosts,
		func(h *engine.Host) bool { return !datasource.CanSaveLater(ctx, r.observer.Sources(), h, size, need) })
	if r.fromMember {
		err = r.startStopped(ctx)
	} else {
		err = r.On(r.Hosts, func(h *engine.Host) error { _, err := r.tools.Program(ctx, r.observer.Sources(), h); return err })
	}
	if err != nil {
		return err
	}
	r.seen = r.observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, Tools: &r.tools})
	return r.checks.CheckHosts(r.seen)
}

// startStopped brings back the members that an interrupted run has stopped, because only a running one can send its data.
func (r *Recovery) startStopped(ctx context.Context) error {
	stopped := r.Only(func(h *engine.Host) bool { return !h.Facts.MemberRuns() })
	if len(stopped) == 0 {
		return nil
	}
	if err := r.On(stopped, func(h *engine.Host) error { return service.Start(ctx, h) }); err != nil {
		return err
	}
	r.members.Ready.Blocked = true
	defer func() { r.members.Ready.Blocked = false }()
	return r.members.AwaitReady(ctx)
}
