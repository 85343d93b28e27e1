package restore

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/dustin/go-humanize"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/schema"

	"muster/provision/archive"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/provision/internal/catalog"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/workstation"
	"muster/provision/snapshot"
)

// Raise settles what is restored: the snapshot with a revision that is higher by so
// many, and without alarms and a downgrade, which are about members of the old cluster. If it has authentication,
// muster's user gets the role root: without it no step could verify the new cluster.
func (s *Restore) Raise(ctx context.Context, by int64) (err error) {
	s.Margin = nil
	if s.plan().Builds {
		return s.raiseInBuild(by)
	}
	alarms, err := snapshot.HasAlarms(s.File)
	if err != nil {
		return err
	}
	downgrades, err := hasDowngrade(s.File)
	if err != nil {
		return err
	}
	lockedOut, err := lockoutsIn(s.File)
	if err != nil {
		return err
	}
	if s.admitted = lockedOut.muster; by != 0 || alarms || downgrades || s.admitted {
		if err := s.rewrite(ctx, by); err != nil {
			return fmt.Errorf("bump the revision of %s: %w", s.Source.File, err)
		}
	}
	s.FileSum, err = snapshot.FileSum(s.File)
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

// raiseInBuild leaves the changes to the hosts. No file has the result, so it gets a derived checksum.
func (s *Restore) raiseInBuild(by int64) error {
	if by < 0 || by > math.MaxInt64-s.Saved.Revision {
		return fmt.Errorf("bump the revision of %s: revision %d cannot be increased by %d", s.Source.File, s.Saved.Revision, by)
	}
	s.Contents.Revision = s.Saved.Revision + by
	s.Contents.SHA256 = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s %d", s.Saved.SHA256, by)))
	return nil
}

func (s *Restore) rewrite(ctx context.Context, by int64) (err error) {
	to, err := s.scratchFile(s.Saved.Size)
	if err != nil {
		return err
	}
	if by == 0 {
		err = snapshot.Disarm(ctx, s.File, s.Saved, to)
	} else {
		err = snapshot.Bump(ctx, s.File, s.Saved, by, to)
	}
	if err == nil && s.admitted {
		err = admitMuster(to)
	}
	if errors.Is(err, syscall.ENOSPC) {
		err = hint.Add(err, fmt.Sprintf("set TMPDIR to a directory with %s of free space", humanize.IBytes(uint64(s.Saved.Size))))
	}
	if err != nil {
		return err
	}
	s.File = to
	s.Contents, err = snapshot.Check(ctx, to)
	return err
}

// RaiseAboveKnown is Raise to the margin above every known revision, unless the file is settled.
func (s *Restore) RaiseAboveKnown(ctx context.Context) error {
	if s.Margin == nil {
		return nil
	}
	if err := s.Raise(ctx, s.begins()-s.Saved.Revision); err != nil {
		return engine.Local(err)
	}
	return nil
}

// begins returns the revision at which the restored cluster begins, by what is known so far.
func (s *Restore) begins() int64 {
	if s.Margin == nil {
		return s.Contents.Revision
	}
	return max(s.Saved.Revision, s.replaced.past.Revision) + *s.Margin
}

// recall adds the revisions that hosts, backups and the workstation know of.
func (s *Restore) recall(ctx context.Context, known workstation.Ledger) {
	s.replaced.past.saw(known.Revision)
	for _, h := range s.Hosts {
		s.replaced.past.saw(max(h.Facts.Record.Began, h.Facts.LastSeen.Progress.Revision))
	}
	saved, _ := workstation.Snapshots(s.Cluster, workstation.Dir(s.Cluster)) // the margin allows for revisions that are unknown
	for _, e := range slices.DeleteFunc(saved, func(e catalog.Entry) bool { return e.Foreign }) {
		s.replaced.past.saw(e.Revision)
	}
	besideSource, _ := snapshot.List(filepath.Dir(s.Source.File), s.Cluster.Name) // it may be on a host
	for _, m := range besideSource {
		s.replaced.past.saw(m.Revision)
	}
	if s.Margin == nil {
		return
	}
	spans := s.evidence(ctx).Spans()
	if err := s.evidence(ctx).Store.Err(); err != nil {
		s.Report(engine.Warning, "examine", "", fmt.Sprintf(
			"the continuous backup in %s cannot be read (%v), so it is unknown which revisions it has",
			s.Cluster.Backup.To, err))
	}
	for _, span := range spans {
		s.replaced.past.saw(span.Revision)
	}
	if len(spans) == 0 {
		return
	}
	if last := spans[len(spans)-1]; last.Revision == 0 && last.Cluster != known.ClusterID &&
		last.Name() != s.Source.History && !s.replaced.live {
		if err := s.readRevision(ctx, last); err != nil {
			s.Report(engine.Warning, "examine", "", fmt.Sprintf("the revision of cluster %s in the continuous backup is unknown: %v", last.Cluster, err))
		}
	}
}

// readRevision restores a span of an earlier release, which does not record its revision.
func (s *Restore) readRevision(ctx context.Context, span archive.Span) error {
	dir, remove, err := scratch.Dir(scratch.OnDisk(), "muster-restore-")
	if err != nil {
		return err
	}
	defer remove()
	return datasource.WithBackup(ctx, s.Observer.Sources(), s.tools(), datasource.BackupPlace(s.Cluster), func(r archive.Reader) error {
		state, err := r.SaveOf(ctx, span, span.To, filepath.Join(dir, "state.db"))
		if err == nil {
			s.replaced.past.saw(state.Revision)
		}
		return err
	})
}
