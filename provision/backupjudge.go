package provision

import (
	"context"
	"slices"
	"time"

	"muster/provision/archive"
	"muster/provision/base/clock"
	"muster/provision/internal/diagnosis"
	"muster/provision/inventory"
	"muster/provision/inventory/calendar"
)

// longestCatchUp bounds the wait of JudgeBackup. With longer intervals only the members can tell.
const longestCatchUp = time.Minute

// JudgeBackup returns what GetStatus finds about the backups of a cluster, and whether the newest state of its
// continuous backup is late. The first finding then says why. The age alone does not tell: the cluster may be idle.
func JudgeBackup(ctx context.Context, cluster *inventory.Cluster, o Options, newest archive.State) (_ []Finding, late bool, _ error) {
	o = o.withDefaults()
	o.Quick = true
	watch := &lookout{cluster: cluster, o: o}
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
