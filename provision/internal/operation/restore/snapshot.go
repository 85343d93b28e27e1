package restore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/dustin/go-humanize"

	"muster/kvserver/report"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/provision/internal/catalog"
	"muster/provision/internal/collector"
	"muster/provision/internal/step/datasource"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// Snapshot is what a restore restores. Its zero value is ready for ReadSource.
type Snapshot struct {
	// File is the snapshot's path on the workstation, FileSum the SHA-256 of all
	// of it in hexadecimal, Contents what it holds. File is empty while only a host has it, and FileSum if
	// the hosts verify it while they build their stores.
	File     string
	FileSum  string
	Contents snapshot.Contents
	// Saved is what the snapshot held before its revision was bumped, Origin
	// where it was taken as far as that is recorded.
	Saved  snapshot.Contents
	Origin snapshot.Origin
	// Source says where the snapshot comes from.
	Source Source

	// margin is by how much the cluster begins above every known revision. It is nil once File
	// is settled: see Loader.raise.
	margin   *int64
	admitted bool // raise has given muster's user the role root
	// held is the snapshot if a host has it, and excerpt the part of it that the checks need.
	held    datasource.Held
	excerpt string
	// removals delete the temporary files on the workstation.
	removals []func()
}

// read checks the snapshot Source.File on the workstation. It contacts no host.
func (s *Snapshot) read(ctx context.Context, identity string, log *slog.Logger) error {
	name := s.Source.File
	plain, remove, err := snapshot.Decrypted(ctx, name, identity)
	if err != nil {
		return err
	}
	s.removals = append(s.removals, remove)
	if s.Saved, err = snapshot.Check(ctx, plain); err != nil {
		return err
	}
	s.File, s.Contents = plain, s.Saved
	recorded, err := snapshot.ReadManifest(name)
	if err != nil {
		log.Warn("ignoring the manifest of the snapshot", "error", err)
	}
	s.takeOrigin(recorded)
	s.Source.File, err = filepath.Abs(name)
	return err
}

func (s *Snapshot) takeOrigin(recorded *snapshot.Manifest) {
	if recorded != nil && recorded.SHA256 == s.Saved.SHA256 {
		s.Origin, s.Source.ClusterID, s.Source.Time = recorded.Origin, recorded.ClusterID, recorded.Time
	}
}

// readable returns a snapshot on the workstation with the users, and with the values that Kubernetes has encrypted.
func (s *Snapshot) readable() string { return cmp.Or(s.File, s.excerpt) }

// scratchFile returns the name of a file that does not exist, and is deleted by RemoveScratch.
func (s *Snapshot) scratchFile(size int64) (string, error) {
	dir, remove, err := scratch.TempDir("muster-restore-", size)
	if err != nil {
		return "", err
	}
	s.removals = append(s.removals, remove)
	return filepath.Join(dir, "snapshot.db"), nil
}

// RemoveScratch removes the temporary files on the workstation.
func (s *Snapshot) RemoveScratch() {
	for _, remove := range s.removals {
		remove()
	}
}

// raiseInBuild leaves the changes to the hosts. No file has the result, so it gets a derived checksum.
func (s *Snapshot) raiseInBuild(by int64) error {
	if by < 0 || by > math.MaxInt64-s.Saved.Revision {
		return fmt.Errorf("bump the revision of %s: revision %d cannot be increased by %d", s.Source.File, s.Saved.Revision, by)
	}
	s.Contents.Revision = s.Saved.Revision + by
	s.Contents.SHA256 = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s %d", s.Saved.SHA256, by)))
	return nil
}

func (s *Snapshot) rewrite(ctx context.Context, by int64) (err error) {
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

// position returns that of the snapshot in the history of its cluster.
func (s *Snapshot) position(seen *collector.Result) report.Position {
	at := report.Position{Cluster: s.Source.ClusterID, Index: s.Source.Index}
	for _, span := range seen.Spans() {
		if span.Name() == s.Source.History {
			at = catalog.HeadOf(span).MovedTo(s.Source.Index)
		}
	}
	at.Revision, at.Estimated = s.Saved.Revision, false
	return at
}

// ReadSource checks a snapshot that is on the workstation.
func ReadSource(ctx context.Context, cluster *inventory.Cluster, log *slog.Logger, how Options, s *Snapshot) error {
	s.Source = how.Source
	s.Source.File = how.File
	if how.File == "" || isOnHost(cluster, how.File) {
		return nil
	}
	return s.read(ctx, how.Identity, log)
}

// isOnHost reports whether a name has the form HOST:PATH, and is no file on the workstation.
func isOnHost(cluster *inventory.Cluster, name string) bool {
	_, err := os.Stat(name)
	return err != nil && slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return strings.HasPrefix(name, h.Name+":/") })
}
