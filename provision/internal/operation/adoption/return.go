package adoption

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/query"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/internal/workstation"
	"muster/provision/remote"
)

// returnAll gives a cluster whose data was moved back to the members it was taken
// over from, with every write that the new ones have taken: the same move, the
// other way round. Each host records how far it has come, so that a run that was
// killed is repeated.
func (a transfer) returnAll(ctx context.Context) error {
	returned := slices.ContainsFunc(a.Hosts, func(h *engine.Host) bool { return h.Facts.Adoption.Returned })
	forgotten := func(h *engine.Host) bool { return returned && h.Facts.Adoption == (actual.Adoption{}) }
	if i := slices.IndexFunc(a.Hosts, func(h *engine.Host) bool { return !h.Facts.Adoption.Done && !forgotten(h) }); i >= 0 {
		if h := a.Hosts[i]; h.Facts.Adoption == (actual.Adoption{}) && h.Facts.Record.ClusterID != "" {
			return engine.OnHost(h.Name, hint.Add(fmt.Errorf("%s has joined after the adoption, so it has no old member to return to", h.Name), fmt.Sprintf("run muster remove %s first, and remove the host from the inventory", h.Name)))
		}
		return engine.OnHost(a.Hosts[i].Name, hint.Add(fmt.Errorf("%s was not adopted, but other hosts were", a.Hosts[i].Name),
			"run muster adopt again to complete the adoption first"))
	}
	if err := a.prepareReturn(ctx); err != nil {
		return err
	}
	a.oldCluster().askOld()
	c, err := a.Members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	a.Members.Ready.Blocked = true
	remembers := func(do func(context.Context, *engine.Host) error) func(context.Context, *engine.Host) error {
		return func(ctx context.Context, h *engine.Host) error {
			if forgotten(h) {
				return nil
			}
			return do(ctx, h)
		}
	}
	awaited := func(do func(context.Context, *engine.Host) error) func(context.Context, *engine.Host) error {
		return func(ctx context.Context, h *engine.Host) error {
			if forgotten(h) || h.Facts.Adoption.Returned {
				return nil
			}
			return do(ctx, h)
		}
	}
	return a.DoWithin(ctx,
		engine.EachHost("note", awaited(a.noteReturn)),
		engine.Once("stop", a.stopAllNew),
		engine.EachHost("give back", awaited(a.restoreOldData)),
		engine.EachHost("start", remembers(a.startOldInTurn)),
		engine.Once("await", func(ctx context.Context) error { return a.awaitOld(ctx, c) }),
		engine.Once("compare", a.compareReturned),
		engine.Once("unseal", func(ctx context.Context) error { return a.unseal(ctx, c, "old") }),
		engine.EachHost("forget", remembers(a.leaveToKubeadm)),
		engine.Once("remember", func(context.Context) error {
			a.Ledger.Update((*workstation.Ledger).Delete)
			return nil
		}),
	)
}

func (a transfer) noteReturn(ctx context.Context, h *engine.Host) error {
	adoption := h.Facts.Adoption
	if adoption.ClientURL == "" { // an earlier release has not recorded the place of the WAL
		old, err := oldetcd.Stopped(ctx, h, adoption.Kept)
		if err == nil {
			adoption.WALDir = old.Flags["wal-dir"]
		} else if !errors.Is(err, oldetcd.ErrNothing) {
			return err
		}
	}
	adoption.Returning = a.toMove.Snapshot.Contents.SHA256
	return writeAdoption(ctx, h, adoption, "recorded the snapshot for the old member")
}

// stopAllNew stops the new members, all at once: none leads on.
func (a transfer) stopAllNew(ctx context.Context) error {
	return a.On(a.Only(func(h *engine.Host) bool { return h.Facts.Adoption.Done && !h.Facts.Adoption.Returned }), func(h *engine.Host) error { return stopNew(ctx, h) })
}

// startInterval separates the starts of kubeadm's etcds. Each asks the others for a hash before it
// answers them, so those that start together wait 7 s for every peer.
const startInterval = 1500 * time.Millisecond

func (a transfer) startOldInTurn(ctx context.Context, h *engine.Host) error {
	if h.Facts.Adoption.Manifest != "" {
		select {
		case <-time.After(time.Duration(slices.Index(a.Hosts, h)) * startInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return startOld(ctx, h, h.Facts.Adoption)
}

// replaceDataScript moves the member in the directory $2 to $1, and its WAL to $5 if that is set. The
// data that was there goes to $3. Other files stay, such as certificates, unless the directory has
// become that of the new member ($6).
var replaceDataScript = hostdata.MoveFunctions + replaceDataSource

//go:embed scripts/replacedata.sh
var replaceDataSource string

// unpackOldData builds the data of the old member beside the running one.
func (a transfer) unpackOldData(ctx context.Context, h *engine.Host) error {
	adoption := h.Facts.Adoption
	old, err := oldDataDir(ctx, h)
	if err != nil {
		return err
	}
	older, err := restore.OlderEtcd(adoption.Version)
	if err != nil {
		return fmt.Errorf("%s: read the version of the old member: %w", h.Name, err)
	}
	return a.toMove.Builder.Unpack(ctx, h, old.Sibling(hostdata.UnpackedSuffix), adoption.Owner, oldName(h), adoption.ReturnMembers, older)
}

// restoreOldData gives the old member the data that unpackOldData has built. What it had when it
// was taken over, or the new member has where that is in the same directory, is
// put aside.
func (a transfer) restoreOldData(ctx context.Context, h *engine.Host) error {
	adoption := h.Facts.Adoption
	dir, owner := adoption.DataDir, adoption.Owner
	old, err := oldDataDir(ctx, h)
	if err != nil {
		return err
	}
	unpacked := old.Sibling(hostdata.UnpackedSuffix)
	aside := old.Sibling(hostdata.RestoreMark + time.Now().UTC().Format(hostdata.TimeFormat))
	if err := h.ChangeByScript(ctx, fmt.Sprintf("restored the data of the old member in %s; the previous content is in %s", dir, aside), remote.Command{
		Label: "restore the data of the old member", Script: replaceDataScript, Args: []string{dir, unpacked, aside, owner, adoption.WALDir, h.Want.Member.DataDir},
	}); err != nil {
		return err
	}
	adoption.Returned = true
	return writeAdoption(ctx, h, adoption, "recorded that the old member has its data")
}

// oldDataDir looks at the data directory of the old member, of which the facts say nothing.
func oldDataDir(ctx context.Context, h *engine.Host) (hostdata.Dir, error) {
	dir := h.Facts.Adoption.DataDir
	sections, err := query.All(ctx, h.Remote, remote.Command{
		Label: "look for the disk of " + dir, Functions: hostdata.LookFunctions, Args: []string{dir},
		Script: `if [ -d "$1" ] && is_mount_point "$1"; then section mount-point; fi`,
	})
	return hostdata.Dir{Path: dir, MountPoint: sections.Has("mount-point")}, err
}

// oldName is the name of the host's old member.
func oldName(h *engine.Host) string {
	if name := h.Facts.Adoption.Member; name != "" {
		return name
	}
	return h.Name
}

// compareReturned proves, while writes are still refused, that every old member
// has what the snapshot has.
func (a transfer) compareReturned(ctx context.Context) error {
	if sealed, err := a.anySealed(ctx); err == nil && !sealed {
		return nil // an earlier run has, and writes are taken since
	}
	return a.compare(ctx, "the old members have the same data as the new ones had: revision %d, %s")
}
