package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/archive"
	"muster/provision/base/clock"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
	"muster/provision/inventory/calendar"
	"muster/provision/snapshot"
)

// Backup saves a snapshot of the cluster on the workstation. One member that
// answers is enough, as long as the cluster has a leader. No host is changed,
// and no lock is taken. The snapshot is encrypted for the recipient of the inventory, whatever its name is.
func Backup(ctx context.Context, cluster *inventory.Cluster, o Options, place snapshot.Place) (*snapshot.Saved, error) {
	o = o.withDefaults()
	r, unreachable, err := beginAsking(ctx, "backup", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(r, o)
	if err := someReached(r.Run, unreachable); err != nil {
		return nil, withJournals(ctx, r.Run, err)
	}
	tellUnreached(r.Run, unreachable)
	if !place.Unencrypted {
		place.Recipient = cmp.Or(place.Recipient, cluster.Backup.EncryptTo())
	}
	var saved *snapshot.Saved
	save := engine.Once("snapshot", func(ctx context.Context) (err error) {
		saved, err = r.Members.Save(ctx, place)
		return err
	})
	if err := r.Do(ctx, save); err != nil {
		return nil, withJournals(ctx, r.Run, err)
	}
	rememberSaved(ctx, r, saved)
	return saved, nil
}

// rememberSaved notes the cluster of a snapshot in the ledger. If the ledger has another one, only
// the records of the hosts tell which of the two is the later.
func rememberSaved(ctx context.Context, s *converge.State, saved *snapshot.Saved) {
	known := collector.ReadLedger(s.Cluster)
	if known.Failed() {
		s.Report(engine.Warning, "snapshot", "", known.Reason()+"; "+hint.Of(known.Err()))
		return
	}
	if known.OrZero().ClusterID != saved.ClusterID {
		reached := s.Only(func(h *engine.Host) bool { return h.Remote != nil })
		if err := s.On(reached, func(h *engine.Host) error { return converge.ReadFactsWithoutBinaries(ctx, h) }); err != nil {
			s.Log.Info("the records of the hosts cannot be read", "error", err)
		}
	}
	s.Copy.Find()
	s.Ledger.Update(func(e *workstation.Ledger) {
		if !e.SawOn(collector.TargetOf(s.Run).Records(), saved.ClusterID, saved.Revision) {
			s.Report(engine.Warning, "snapshot", "", "the members were rolled back: the snapshot is of cluster "+saved.ClusterID+", "+
				"which a restore has replaced; run muster status")
		}
	})
}

// longestCatchUp bounds the wait of JudgeBackup. With longer intervals only the members can tell.
const longestCatchUp = time.Minute

// JudgeBackup returns what GetStatus finds about the backups of a cluster, and whether the newest state of its
// continuous backup is late. The first finding then says why. The age alone does not tell: the cluster may be idle.
func JudgeBackup(ctx context.Context, cluster *inventory.Cluster, o Options, newest archive.State) (_ []Finding, late bool, _ error) {
	o = o.withDefaults()
	o.Quick = true
	watch := &dailyJob{cluster: cluster, o: o}
	if err := watch.lookAgain(ctx); err != nil {
		return nil, false, err
	}
	found := watch.findings().With(diagnosis.BackupNotShared, diagnosis.BackupBroken)
	if at := slices.IndexFunc(found, func(f diagnosis.Finding) bool { return f.Late }); at >= 0 {
		return findingsOf(slices.Concat(found[at:at+1], found[:at], found[at+1:])), true, nil
	}
	// The members know only the location that they write to. This workstation may have read another one.
	every := cluster.Backup.Every.Duration()
	isAhead := func(m MemberStatus) bool { return m.Revision > newest.Revision }
	behind := watch.status.ClusterID == newest.Cluster && slices.ContainsFunc(watch.status.Members, isAhead)
	if cluster.SendsSnapshots() {
		late = watch.status.ClusterID == newest.Cluster && diagnosis.IsLate(newest.Time, time.Now(), calendar.MaxGap(cluster.Backup.Schedule))
	} else if catchUp := 2*every + lookTimeout; behind && time.Since(newest.Time) > diagnosis.LateAfter(every) && catchUp <= longestCatchUp {
		if err := clock.Pause(ctx, catchUp); err != nil {
			return nil, false, err
		}
		spans, err := ListArchive(ctx, cluster, o, ArchivePlace(cluster))
		if err != nil {
			return nil, false, err
		}
		late = !slices.ContainsFunc(spans, func(s archive.Span) bool { return s.Cluster == newest.Cluster && s.Index > newest.Index })
	}
	if late {
		found = slices.Insert(found, 0, diagnosis.Finding{
			Where: diagnosis.Cluster, Code: diagnosis.BackupBroken, Needs: diagnosis.BackupStore,
			What:   "the later writes of the cluster do not arrive in " + cluster.Backup.To + ", as this workstation sees it",
			Remedy: "check that it is the location of the members, and not a copy; muster status shows whether they can write there",
		})
	}
	return findingsOf(found), late, nil
}

// KeyHash returns the hash of all keys up to a revision, from a member of the cluster that has
// this revision. Two hashes can be compared if their CompactRevision is equal.
func KeyHash(ctx context.Context, cluster *inventory.Cluster, o Options, revision int64) (*clientv3.HashKVResponse, error) {
	o = o.withDefaults()
	r, unreachable, err := beginAsking(ctx, "backup", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(r, o)
	c, err := r.Members.NewClients()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	failed := errors.Join(unreachable...)
	for _, h := range r.Hosts {
		if h.Remote == nil {
			continue
		}
		hash, err := hashOf(ctx, c, h, revision)
		if err == nil {
			return hash, nil
		}
		failed = errors.Join(failed, fmt.Errorf("%s: %w", h.Name, err))
	}
	return nil, failed
}

func hashOf(ctx context.Context, c *membership.Clients, h *engine.Host, revision int64) (*clientv3.HashKVResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	client, err := c.ClientOf(h)
	if err != nil {
		return nil, err
	}
	return client.HashKV(ctx, client.Endpoints()[0], revision)
}
