package adoption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/base/plural"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/membership"
	"muster/provision/snapshot"
)

func isSealed(alarms []string) bool { return slices.ContainsFunc(alarms, membership.IsWriteBlock) }

// moveDir is where the snapshots of a move are kept on the workstation.
func (a transfer) moveDir() string { return a.Members.BackupDir("adopt") }

func (a *Adoption) newRestore(source *restore.Snapshot) *restore.Restore {
	return restore.New(a.State, source, restore.Request{Adopts: true})
}

// Resume finds the snapshot of an earlier run that has stopped members, or was
// about to. When the old members serve again and take writes, that snapshot is
// of no use any more.
func (a *Adoption) Resume(ctx context.Context) error {
	if a.proved() {
		a.toMove = a.newRestore(&restore.Snapshot{})
		return nil
	}
	sum := ""
	for _, h := range a.Hosts {
		sum = cmp.Or(sum, h.Facts.Adoption.Snapshot)
	}
	if sum == "" {
		return nil
	}
	if !slices.ContainsFunc(a.Hosts, func(h *engine.Host) bool { return h.Facts.Restoring.Moved }) {
		for _, v := range a.Observer.Roster.Views {
			if !isSealed(v.Errors) {
				return a.transfer().forget(ctx)
			}
		}
	}
	path := filepath.Join(a.transfer().moveDir(), sum+".db")
	if _, err := os.Stat(path); err != nil {
		for _, h := range a.Hosts {
			held := datasource.Held{Host: h, Path: restore.Placed(h)}
			if has, _ := held.Is(ctx, sum); has { // another host may answer
				a.toMove = a.newRestore(&restore.Snapshot{Source: restore.Source{File: held.String()}})
				return a.toMove.Loader.Open(ctx, "")
			}
		}
	}
	contents, err := snapshot.Check(ctx, path)
	if err != nil {
		return engine.Local(hint.Add(fmt.Errorf("cannot resume the adoption without its snapshot: %w", err), undoHint))
	}
	if contents.SHA256 != sum {
		return engine.Local(hint.Add(fmt.Errorf("cannot resume the adoption: %s is not its snapshot", path), undoHint))
	}
	return a.transfer().moves(ctx, path, contents)
}

const undoHint = "put the file back, or run muster adopt --undo to return to the old members"

// forget drops the snapshot of a move from the hosts, and moves aside what was built from it. It is
// outdated as soon as the old members accept writes.
func (a transfer) forget(ctx context.Context) error {
	return a.On(a.Only(func(h *engine.Host) bool { return h.Facts.Adoption.Snapshot != "" }), func(h *engine.Host) error {
		if err := dropNewMember(ctx, h); err != nil {
			return err
		}
		adoption := h.Facts.Adoption
		adoption.Snapshot, adoption.Revision = "", 0
		return writeAdoption(ctx, h, adoption, "discarded the snapshot of the move, because the old members go on")
	})
}

func (a transfer) moves(ctx context.Context, path string, contents snapshot.Contents) (err error) {
	a.toMove = a.newRestore(&restore.Snapshot{File: path, Contents: contents, Saved: contents})
	if !a.Undoes {
		return a.toMove.Loader.Open(ctx, "")
	}
	if a.toMove.Snapshot.FileSum, err = snapshot.FileSum(path); err != nil {
		return engine.Local(err)
	}
	return nil
}

// Rehearse saves a snapshot while the members serve, to see that they can be
// read, and to have one from before anything was done.
func (a *Adoption) Rehearse(ctx context.Context) error {
	if a.toMove != nil {
		return nil
	}
	return a.Members.SaveBefore(ctx)
}

// Preload has the hosts load the data while the old members take writes, so that only the later
// changes are left for the pause.
func (a *Adoption) Preload(ctx context.Context) error {
	if a.toMove != nil || !datasource.CanBuild(a.Hosts) {
		return nil
	}
	saved, err := a.Members.SaveOnHost(ctx)
	if err != nil {
		a.Report(engine.Warning, "build", "", fmt.Sprintf("the data moves through this workstation while writes are blocked, because no host can save a snapshot: %v", err))
		return ctx.Err()
	}
	a.preloaded = a.newRestore(&restore.Snapshot{Source: restore.Source{File: saved.Path}})
	if err := a.preloaded.Loader.Open(ctx, ""); err != nil {
		return err
	}
	return a.preloaded.Builder.Preload(ctx)
}

// Seal has all members refuse writes and saves the snapshot that is moved: every
// write that was acknowledged is in it.
func (a *Adoption) Seal(ctx context.Context) error {
	if a.toMove != nil {
		return nil
	}
	c, err := a.Members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	a.sealedAt = time.Now()
	if err := membership.BlockWrites(ctx, c, a.Hosts...); err != nil {
		return fmt.Errorf("block writes on the members: %w", err)
	}
	a.Changed("seal", "blocked writes on all members")
	saved, err := a.transfer().saveSealed(ctx)
	if err != nil {
		return err
	}
	first, err := a.transfer().stateOf(ctx, c, a.Hosts...)
	if err != nil {
		return err
	}
	if first.revision != saved.Revision {
		return fmt.Errorf("the snapshot ends at revision %d, but the members are at revision %d although writes are blocked", saved.Revision, first.revision)
	}
	if a.toMove = a.preloaded; a.toMove != nil {
		return a.toMove.Builder.Advance(ctx, saved.Path, saved.Contents)
	}
	path := filepath.Join(a.transfer().moveDir(), saved.SHA256+".db") // by this name an interrupted run finds it again
	if err := os.Rename(saved.Path, path); err != nil {
		return engine.Local(err)
	}
	return a.transfer().moves(ctx, path, saved.Contents)
}

func (a transfer) saveSealed(ctx context.Context) (snapshot.Manifest, error) {
	if a.preloaded != nil {
		return a.Members.SaveOnHost(ctx)
	}
	saved, err := a.Members.Save(ctx, snapshot.Place{Dir: a.moveDir(), File: "moving-" + time.Now().UTC().Format(restore.AsideTime) + ".db"})
	if err != nil {
		return snapshot.Manifest{}, err
	}
	return saved.Manifest, nil
}

// Note records on the host how to start its old member, and the snapshot as soon as there is one.
func (a *Adoption) Note(ctx context.Context, h *engine.Host) error {
	adoption := a.oldCluster().adoption(h)
	if a.toMove == nil {
		return writeAdoption(ctx, h, adoption, "recorded how to start the old etcd in "+h.Want.Paths.Adoption)
	}
	adoption.Snapshot, adoption.Revision = a.toMove.Snapshot.Contents.SHA256, a.toMove.Snapshot.Contents.Revision
	return writeAdoption(ctx, h, adoption, "recorded the snapshot in "+h.Want.Paths.Adoption)
}

// Distribute has the hosts copy the snapshot from each other, see Restore.
func (a *Adoption) Distribute(ctx context.Context) error { return a.toMove.Transfer.Distribute(ctx) }

// Upload places the snapshot on the host. The members go on meanwhile.
func (a *Adoption) Upload(ctx context.Context, h *engine.Host) error {
	return a.toMove.Transfer.Upload(ctx, h)
}

// Build builds and compares the new stores, see Restore.
func (a *Adoption) Build(ctx context.Context) error { return a.toMove.Builder.Build(ctx) }

// TidyTools removes the temporary files that no later run needs.
func (a *Adoption) TidyTools(ctx context.Context, h *engine.Host) error {
	move := cmp.Or(a.toMove, a.preloaded)
	if move == nil {
		return nil
	}
	move.Snapshot.RemoveScratch()
	return move.Switch.TidyTools(ctx, h)
}

// PutAside has the new member begin with the snapshot, see Restore.
func (a *Adoption) PutAside(ctx context.Context, h *engine.Host) error {
	return a.toMove.Switch.PutAside(ctx, h)
}

// Tidy removes what only the move needed.
func (a *Adoption) Tidy(ctx context.Context, h *engine.Host) error {
	return a.toMove.Switch.Tidy(ctx, h)
}

// proved reports whether an earlier run has passed the point of no return. The snapshot may be gone then.
func (a *Adoption) proved() bool { return a.earlier.Is(phase.Adoption, phase.Switched) || a.written() }

// written reports whether a new member accepts writes before that point was recorded: a person can disarm the alarm.
func (a *Adoption) written() bool {
	return a.earlier.Blocks() && slices.ContainsFunc(a.Hosts, func(h *engine.Host) bool {
		view := a.Observer.Roster.Views[h.Name]
		writable := view.Leader != 0 && !isSealed(view.Errors)
		return h.Facts.Restoring.Moved && runsNew(h) && (writable || view.Revision > h.Facts.Adoption.Revision)
	})
}

// Stop stops the old members, all at once.
func (a *Adoption) Stop(ctx context.Context) error {
	old := a.Only(func(h *engine.Host) bool { return !h.Facts.Restoring.Moved })
	if len(old) == len(a.Hosts) {
		if err := a.examination().recheckV2(ctx); err != nil {
			return err
		}
	}
	a.oldCluster().askNew()
	return a.On(old, func(h *engine.Host) error { return stopOld(ctx, h, h.Facts.Adoption) })
}

// Compare proves, while writes are still refused, that every new member has
// what the snapshot has: the revision, the number of keys, and one hash of all of
// it.
func (a *Adoption) Compare(ctx context.Context) error {
	return a.transfer().compare(ctx, "the new members have the same data as the old ones: revision %d, %s")
}

func (a transfer) compare(ctx context.Context, outcome string) error {
	c, err := a.Members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	want := a.toMove.Snapshot.Contents
	hashes := map[uint32]string{}
	for _, h := range a.Hosts {
		is, err := a.stateOf(ctx, c, h)
		if err != nil {
			return err
		}
		if is.revision != want.Revision || is.keys != int64(want.Keys) {
			return engine.OnHost(h.Name, fmt.Errorf("%s is at revision %d with %s, but the snapshot is at revision %d with %s",
				h.Name, is.revision, plural.Of(is.keys, "key"), want.Revision, plural.Of(want.Keys, "key")))
		}
		hashes[is.hash] = h.Name
	}
	if len(hashes) > 1 {
		return fmt.Errorf("the members have different hashes of their keys: %v", hashes)
	}
	a.Report(engine.Note, "compare", "", fmt.Sprintf(outcome, want.Revision, plural.Of(want.Keys, "key")))
	return nil
}

// state is what a member has.
type state struct {
	revision, keys int64
	hash           uint32
}

// stateOf asks the first of some hosts whose member answers. Writes must be blocked.
func (a transfer) stateOf(ctx context.Context, c *membership.Clients, hosts ...*engine.Host) (s state, err error) {
	err = c.Until(ctx, "read the revision and the number of keys", func(ctx context.Context) error {
		failed := membership.ErrNoMember
		for _, h := range hosts {
			if !membership.IsListening(ctx, h, h.Serving.ClientURL) {
				continue
			}
			client, err := c.ClientOf(h)
			var got *clientv3.GetResponse
			if err == nil {
				got, err = client.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithCountOnly())
			}
			var hash *clientv3.HashKVResponse
			if err == nil {
				hash, err = client.HashKV(ctx, client.Endpoints()[0], 0)
			}
			if err != nil {
				failed = engine.OnHost(h.Name, fmt.Errorf("%s: %w", h.Name, err))
				continue
			}
			s = state{got.Header.Revision, got.Count, hash.Hash}
			return nil
		}
		return failed
	})
	return s, err
}

// Unseal lets the new members take writes.
func (a *Adoption) Unseal(ctx context.Context) error {
	c, err := a.Members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	if sealed, err := a.transfer().anySealed(ctx); err == nil && !sealed {
		a.Members.Ready.Blocked = false
		return nil
	}
	return a.transfer().unseal(ctx, c, "new")
}

// unseal lets the members take writes, the old or the new ones as is said.
func (a transfer) unseal(ctx context.Context, c *membership.Clients, which string) error {
	if err := membership.AllowWrites(ctx, c, a.Hosts...); err != nil {
		return fmt.Errorf("allow writes on the %s members: %w", which, err)
	}
	if err := c.Until(ctx, "allow writes on all members", func(ctx context.Context) error {
		sealed, err := a.anySealed(ctx)
		if err == nil && sealed {
			err = errors.New("a member still blocks writes")
		}
		return err
	}); err != nil {
		return err
	}
	a.Members.Ready.Blocked = false
	sentence := "the " + which + " members accept writes"
	if !a.sealedAt.IsZero() {
		a.Pause = time.Since(a.sealedAt)
		sentence += fmt.Sprintf("; writes were blocked for %v", a.Pause.Round(10*time.Millisecond))
	}
	a.Changed("unseal", sentence)
	return nil
}

// anySealed says whether a member refuses writes; the error, that one does not
// answer.
func (a transfer) anySealed(ctx context.Context) (bool, error) {
	for _, h := range a.Hosts {
		status, err := a.Members.Status(ctx, h)
		if err != nil {
			return false, err
		}
		if isSealed(status.Errors) {
			return true, nil
		}
	}
	return false, nil
}

// Finish records, before writes are taken, that the new members have proved
// themselves. There is no way back from here.
func (a *Adoption) Finish(ctx context.Context, h *engine.Host) error {
	adoption := h.Facts.Adoption
	if !adoption.Begun() { // or the host has joined since
		return nil
	}
	adoption.Done = true
	return writeAdoption(ctx, h, adoption, "recorded that the member was adopted")
}
