package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/schema"

	"muster/provision/archive"
	"muster/provision/base/scratch"
	"muster/provision/internal/catalog"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/workstation"
	"muster/provision/snapshot"
)

// raise settles what is restored: the snapshot with a revision that is higher by so
// many, and without alarms and a downgrade, which are about members of the old cluster. If it has authentication,
// muster's user gets the role root: without it no step could verify the new cluster.
func (s *Loader) raise(ctx context.Context, by int64) (err error) {
	s.snapshot.margin = nil
	if s.plan.course().Builds {
		return s.snapshot.raiseInBuild(by)
	}
	alarms, err := snapshot.HasAlarms(s.snapshot.File)
	if err != nil {
		return err
	}
	downgrades, err := hasDowngrade(s.snapshot.File)
	if err != nil {
		return err
	}
	lockedOut, err := lockoutsIn(s.snapshot.File)
	if err != nil {
		return err
	}
	if s.snapshot.admitted = lockedOut.muster; by != 0 || alarms || downgrades || s.snapshot.admitted {
		if err := s.snapshot.rewrite(ctx, by); err != nil {
			return fmt.Errorf("bump the revision of %s: %w", s.snapshot.Source.File, err)
		}
	}
	s.snapshot.FileSum, err = snapshot.FileSum(s.snapshot.File)
	return err
}

// hasDowngrade reports whether a snapshot was saved while a downgrade of etcd was enabled. musterd reads none.
func hasDowngrade(path string) (enabled bool, err error) {
	err = viewChecked(path, func(tx *bbolt.Tx) error {
		if cluster := tx.Bucket(schema.Cluster.Name()); cluster != nil {
			var downgrade struct{ Enabled bool }
			record := cluster.Get(schema.ClusterDowngradeKeyName)
			enabled = record != nil && (json.Unmarshal(record, &downgrade) != nil || downgrade.Enabled)
		}
		return nil
	})
	return enabled, err
}

// raiseAboveKnown is raise to the margin above every known revision, unless the file is settled.
func (s *Loader) raiseAboveKnown(ctx context.Context) error {
	if s.snapshot.margin == nil {
		return nil
	}
	if err := s.raise(ctx, s.plan.begins()-s.snapshot.Saved.Revision); err != nil {
		return engine.Local(err)
	}
	return nil
}

// recall adds the revisions that hosts, backups and the workstation know of.
func (s *replaced) recall(ctx context.Context, known workstation.Ledger) {
	s.past.saw(known.Revision)
	for _, h := range s.Hosts {
		s.past.saw(max(h.Facts.Record.Began, h.Facts.LastSeen.Progress.Revision))
	}
	saved, _ := workstation.Snapshots(s.Cluster, workstation.Dir(s.Cluster)) // the margin allows for revisions that are unknown
	for _, e := range slices.DeleteFunc(saved, func(e catalog.Entry) bool { return e.Foreign }) {
		s.past.saw(e.Revision)
	}
	besideSource, _ := snapshot.List(filepath.Dir(s.snapshot.Source.File), s.Cluster.Name) // it may be on a host
	for _, m := range besideSource {
		s.past.saw(m.Revision)
	}
	if s.snapshot.margin == nil {
		return
	}
	spans := s.evidence.read(ctx).Spans()
	if err := s.evidence.read(ctx).Store.Err(); err != nil {
		s.Report(engine.Warning, "examine", "", fmt.Sprintf(
			"the continuous backup in %s cannot be read (%v), so it is unknown which revisions it has",
			s.Cluster.Backup.To, err))
	}
	for _, span := range spans {
		s.past.saw(span.Revision)
	}
	if len(spans) == 0 {
		return
	}
	if last := spans[len(spans)-1]; last.Revision == 0 && last.Cluster != known.ClusterID &&
		last.Name() != s.snapshot.Source.History && !s.live {
		if err := s.readRevision(ctx, last); err != nil {
			s.Report(engine.Warning, "examine", "",
				fmt.Sprintf("the revision of cluster %s in the continuous backup is unknown: %v", last.Cluster, err))
		}
	}
}

// readRevision restores a span of an earlier release, which does not record its revision.
func (s *replaced) readRevision(ctx context.Context, span archive.Span) error {
	dir, remove, err := scratch.Dir(scratch.OnDisk(), "muster-restore-")
	if err != nil {
		return err
	}
	defer remove()
	return datasource.WithBackup(ctx, s.observer.Sources(), s.tools, datasource.BackupPlace(s.Cluster), func(r archive.Reader) error {
		state, err := r.SaveOf(ctx, span, span.To, filepath.Join(dir, "state.db"))
		if err == nil {
			s.past.saw(state.Revision)
		}
		return err
	})
}
