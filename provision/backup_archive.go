package provision

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"muster/pki"
	"muster/provision/archive"
	"muster/provision/base/durable"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/provision/internal/catalog"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// ArchivePlace returns where the leader writes the continuous backup of a cluster. The URL is
// empty if there is none.
func ArchivePlace(cluster *inventory.Cluster) archive.Place { return datasource.BackupPlace(cluster) }

// withArchiveOf calls do with a reader of a continuous backup, also of a directory that only the hosts have.
func withArchiveOf(ctx context.Context, cluster *inventory.Cluster, o Options, place archive.Place, do func(archive.Reader) error) error {
	if !datasource.OnHosts(cluster, place) {
		err := datasource.Here(ctx, newPrograms(o.withDefaults()), cluster.Backup, place, do)
		if !datasource.HostsMayRead(cluster, place, err) || ctx.Err() != nil {
			return err
		}
		_ = withReachable(ctx, "backup", cluster, o, func(s *converge.State) error { // without a host, the first error stands
			tools := datasource.Reader{Unlocked: true}
			defer tools.TidyAll(ctx, s.Run)
			err = datasource.ThroughHost(ctx, s.Observer.Sources(), &tools, err, do)
			return nil
		})
		return err
	}
	return withReachable(ctx, "backup", cluster, o, func(s *converge.State) error {
		tools := datasource.Reader{Unlocked: true}
		defer tools.TidyAll(ctx, s.Run)
		return datasource.WithBackup(ctx, s.Observer.Sources(), &tools, place, do)
	})
}

// ListArchive returns the times that a continuous backup of the cluster can restore, oldest first.
func ListArchive(ctx context.Context, cluster *inventory.Cluster, o Options, place archive.Place) (spans []archive.Span, err error) {
	all, _ := readLocation(ctx, cluster, o, place)
	return all.Restorable().Windows(), all.Err(catalog.Place{Kind: catalog.Location, Name: place.URL})
}

// SearchArchive is archive.Reader.Search for a continuous backup of the cluster. The history may be a short ID.
func SearchArchive(
	ctx context.Context, cluster *inventory.Cluster, o Options, place archive.Place, want archive.Search,
) (found *archive.Found, err error) {
	ctx = metered(ctx, o)
	err = withArchiveOf(ctx, cluster, o, place, func(r archive.Reader) error {
		if want.History != "" && want.History == archive.ShortID(want.History) { // musterd needs the whole name
			spans, err := r.List(ctx)
			if err != nil {
				return err
			}
			named, err := catalog.Catalog{}.WithLocation(place.URL, spans, nil).Resolve(catalog.Request{Timeline: want.History})
			if err != nil {
				return err
			}
			want.History = named[0].Window.History
		}
		found, err = r.Search(ctx, want)
		return err
	})
	return found, err
}

// ArchiveRequest says which state of a continuous backup is wanted.
type ArchiveRequest struct {
	Place archive.Place
	// At is the time; zero for the newest state.
	At time.Time
	// History is as for archive.Named; empty for any.
	History string
	// Object is the name of a snapshot below the place, instead of At and History; empty for none.
	Object string
	// ForRestore lets the state stay on a host that can read the backup. Its File has the form HOST:PATH
	// then, and its Keys are not counted. Restore must follow, and removes it.
	ForRestore bool
	// TryAll is as in archive.Reader.
	TryAll bool
	// Choose returns the position of one of several histories that could have the state. If it is
	// nil, the one that began last is taken, unless another one was written at the same time.
	Choose func([]ArchivedState) (int, error)
}

// ArchivedState is a state of a continuous backup that was saved as a snapshot.
type ArchivedState struct {
	archive.State
	File string `json:"file,omitempty"`
	Keys int    `json:"keys"`
	// Spans are those of its history.
	Spans []archive.Span `json:"-"`
	// Snapshot is the file that it was copied from, if the continuous backup lacks the last seconds before a restore.
	Snapshot string `json:"snapshot,omitempty"`
	// Problem says why the state of a history could not be saved.
	Problem string `json:"problem,omitempty"`

	err error
}

// ArchivedStatesDir is the directory in which SaveFromArchive saves states, without encryption.
func ArchivedStatesDir(cluster *inventory.Cluster) string {
	return filepath.Join(workstation.Dir(cluster), "continuous")
}

// SaveFromArchive saves a state of a continuous backup beside the other backups of the cluster.
// It always reads the store: the name of the file comes from its content.
func SaveFromArchive(ctx context.Context, cluster *inventory.Cluster, o Options, want ArchiveRequest) (saved *ArchivedState, err error) {
	ctx = metered(ctx, o)
	dir := ArchivedStatesDir(cluster)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := pki.KeepOutOfGit(workstation.Dir(cluster)); err != nil {
		return nil, err
	}
	err = withArchiveOf(ctx, cluster, o, want.Place, func(r archive.Reader) error {
		r.TryAll = want.TryAll
		begun := time.Now()
		all, stored, err := listLocation(ctx, cluster, r)
		if err == nil {
			want, err = want.atObject(stored)
		}
		if err != nil {
			return err
		}
		spans, limit := all.Restorable().Windows(), hostReach+2*time.Since(begun)
		candidates, err := want.resolve(ctx, cluster, o, all)
		if err != nil {
			return err
		}
		if saved = holdState(ctx, cluster, o, want, candidates, limit); saved != nil {
			saved.Spans = archive.Named(spans, saved.History)
			return nil
		}
		var states []ArchivedState
		for _, e := range candidates {
			state := saveState(ctx, e, dir, func(file string) (*archive.State, error) {
				if e.Place.Kind == catalog.Location {
					return r.SaveOf(ctx, e.Window, want.At, file)
				}
				return copySnapshot(ctx, cluster, o, e, want.Place.Identity, file)
			})
			state.Spans = archive.Named(spans, state.History)
			states = append(states, state)
		}
		defer func() {
			for _, other := range states {
				if saved == nil || other.File != saved.File {
					_ = os.Remove(other.File) // it has none if it could not be saved
				}
			}
		}()
		chosen := 0
		if len(states) > 1 && ctx.Err() == nil {
			if chosen, err = want.Choose(states); err != nil {
				return err
			}
		}
		saved = &states[chosen]
		return saved.err
	})
	return saved, err
}

// hostReach is the time that a host gets to list the backup, in addition to twice the time of the workstation.
const hostReach = 5 * time.Second

// holdState returns nil if the workstation has to read the backup. That also explains a fault of the backup.
func holdState(
	ctx context.Context, cluster *inventory.Cluster, o Options, want ArchiveRequest, candidates []catalog.Entry, limit time.Duration,
) (held *ArchivedState) {
	own := want.Place == ArchivePlace(cluster) && cluster.Backup.EncryptTo() == ""
	// A directory that the workstation has may not be the one of the hosts.
	near := !filepath.IsAbs(want.Place.URL) || datasource.OnHosts(cluster, want.Place)
	decided := len(candidates) == 1 && candidates[0].Place.Kind == catalog.Location && candidates[0].Window.History != ""
	if !want.ForRestore || !own || !near || !decided {
		return nil
	}
	err := withReachable(ctx, "restore", cluster, o, func(s *converge.State) error {
		if len(s.Absent) > 0 || !datasource.CanBuild(s.Hosts) {
			return nil
		}
		if err := s.Lock(ctx); err != nil {
			return err
		}
		var tools datasource.Reader
		defer tools.TidyAll(ctx, s.Run)
		file, state, err := tools.HoldState(ctx, s.Observer.Sources(), candidates[0].Window, want.At, limit)
		if err == nil {
			held = &ArchivedState{State: state, File: file.String()}
		}
		return err
	})
	if err != nil && ctx.Err() == nil {
		cause, _, _ := strings.Cut(err.Error(), "\n")
		text := "this workstation reads the continuous backup, because a host cannot: " + cause
		o.withDefaults().Reporter.Report(engine.Event{Time: time.Now(), Kind: engine.Note, Step: "snapshot", Text: text})
	}
	return held
}

// atObject sets the history and the time of the snapshot that is asked for by its name.
func (w ArchiveRequest) atObject(stored []archive.Stored) (ArchiveRequest, error) {
	if w.Object == "" {
		return w, nil
	}
	at := slices.IndexFunc(stored, func(s archive.Stored) bool { return s.Name == w.Object })
	if at < 0 {
		return w, hint.Add(fmt.Errorf("%s has no whole snapshot %s", w.Place.URL, w.Object), "muster backup list -o wide shows its snapshots")
	}
	w.History, w.At = stored[at].History, stored[at].Time
	return w, nil
}

// resolve lists the snapshots, too, if the time is in the last seconds before a restore.
func (w ArchiveRequest) resolve(
	ctx context.Context, cluster *inventory.Cluster, o Options, location catalog.Catalog,
) ([]catalog.Entry, error) {
	want := catalog.Request{At: w.At, Timeline: w.History, MayChoose: w.Choose != nil}
	if cluster.Backup != nil {
		want.Interval = cluster.Backup.Every.Duration()
	}
	found, err := location.Resolve(want)
	if !slices.ContainsFunc(found, func(e catalog.Entry) bool { return location.EndsBefore(e, w.At) }) {
		return found, err
	}
	all, _ := listSnapshots(ctx, cluster, o)
	for _, u := range all.Unread {
		text := fmt.Sprintf("the snapshots of %s cannot be read, and may contain the last seconds before the restore: %v", u.Place.Name, u.Err)
		o.withDefaults().Reporter.Report(engine.Event{Time: time.Now(), Kind: engine.Warning, Step: "snapshot", Text: text})
	}
	return all.WithLocation(w.Place.URL, location.Windows(), nil).Resolve(want)
}

// copySnapshot saves a snapshot of the catalog in a file, without encryption.
func copySnapshot(
	ctx context.Context, cluster *inventory.Cluster, o Options, e catalog.Entry, identity, file string,
) (_ *archive.State, err error) {
	from := e.Name
	if e.Place.Kind == catalog.Host {
		if from, err = FetchSnapshot(ctx, cluster, o, e.Place.Name, strings.TrimPrefix(e.Name, e.Place.Name+":")); err != nil {
			return nil, err
		}
	}
	plain, remove, err := snapshot.Decrypted(ctx, from, identity)
	if err != nil {
		return nil, err
	}
	defer remove()
	in, err := os.Open(plain)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	state := &archive.State{Cluster: e.Cluster, History: e.Timeline, Time: e.Time, Revision: e.Revision, Periodic: true}
	return state, durable.WriteFile(file, 0o600, func(w io.Writer) error {
		_, err := io.Copy(w, in)
		return err
	})
}

func saveState(ctx context.Context, e catalog.Entry, dir string, save func(file string) (*archive.State, error)) ArchivedState {
	saved, err := download(ctx, dir, save)
	if err != nil {
		state := archive.State{Cluster: e.Cluster, History: e.Timeline, Time: e.Time, Index: e.Index, Revision: e.Window.Revision}
		saved = ArchivedState{State: state, Problem: err.Error(), err: err}
	}
	saved.Snapshot = e.Name
	return saved
}

// abandoned is the age at which an incomplete download is that of a run which was killed.
const abandoned = 24 * time.Hour

func download(ctx context.Context, dir string, save func(file string) (*archive.State, error)) (ArchivedState, error) {
	const prefix = ".incoming-"
	entries, _ := os.ReadDir(dir) // scratch.Dir reports what is wrong with it
	for _, e := range slices.DeleteFunc(entries, func(e os.DirEntry) bool { return !strings.HasPrefix(e.Name(), prefix) }) {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > abandoned {
			_ = os.RemoveAll(filepath.Join(dir, e.Name())) // the next run tries again
		}
	}
	work, remove, err := scratch.Dir(dir, prefix)
	if err != nil {
		return ArchivedState{}, err
	}
	defer remove()
	incoming := filepath.Join(work, "state.db")
	state, err := save(incoming)
	if err != nil {
		return ArchivedState{}, err
	}
	contents, err := snapshot.Check(ctx, incoming)
	if err != nil {
		return ArchivedState{}, err
	}
	saved := ArchivedState{State: *state, Keys: contents.Keys, File: filepath.Join(dir, fmt.Sprintf("%.32s-%d.db", contents.SHA256, state.Index))}
	return saved, os.Rename(incoming, saved.File)
}
