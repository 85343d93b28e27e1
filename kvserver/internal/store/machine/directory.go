package machine

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/report"
)

// directory is where the generations of the store lie. On disk: do not change.
//
//	LOCK                                held while a process uses the directory
//	store-000002/                       the store, named after its generation
//	marker.current.000002.store-000002  says which one it is; moved atomically
//	creating/                           a first store that is not complete yet
//
// Any other store-* is a leftover of a crash and is removed by the next start.
type directory struct {
	fs      vfs.FS
	path    string
	lock    *pebble.Lock
	marker  *atomicfs.Marker
	current string // path of the current store
	number  uint64 // its generation
}

const (
	storePrefix = "store-"
	markerName  = "current"
	creatingDir = "creating"
)

func storeName(number uint64) string { return fmt.Sprintf("%s%06d", storePrefix, number) }

// openDirectory locks the directory and finds the current store. In a new
// directory it has create make one.
func openDirectory(fs vfs.FS, path string, create func(path string) error) (_ *directory, err error) {
	if err := makeDir(fs, path); err != nil {
		return nil, fmt.Errorf("create the database directory: %w", err)
	}
	d := &directory{fs: fs, path: path}
	if d.lock, err = pebble.LockDirectory(path, fs); err != nil {
		return nil, hint.Add(fmt.Errorf("lock %s: %w", path, err), "stop the musterd that uses this directory")
	}
	var name string
	if d.marker, name, err = atomicfs.LocateMarker(fs, path, markerName); err != nil {
		return nil, errors.Join(fmt.Errorf("find the current database in %s: %w", path, err), d.lock.Close())
	}
	if name == "" {
		if name, err = d.first(create); err != nil {
			return nil, errors.Join(err, d.close())
		}
	}
	if _, err := fmt.Sscanf(name, storePrefix+"%d", &d.number); err != nil {
		return nil, errors.Join(fmt.Errorf("find the current database in %s: %q is not the name of a database: %w", path, name, err), d.close())
	}
	d.current = fs.PathJoin(path, name)
	return d, nil
}

// first makes the first store. A crash may have left a complete one without
// the marker.
func (d *directory) first(create func(path string) error) (string, error) {
	stores, err := d.stores()
	if err != nil {
		return "", err
	}
	name := storeName(1)
	switch {
	case len(stores) == 0:
		creating := d.fs.PathJoin(d.path, creatingDir)
		if err := d.fs.RemoveAll(creating); err != nil {
			return "", fmt.Errorf("create the first database: %w", err)
		}
		if err := create(creating); err != nil {
			return "", fmt.Errorf("create the first database: %w", err)
		}
		if err := d.fs.Rename(creating, d.fs.PathJoin(d.path, name)); err != nil {
			return "", fmt.Errorf("create the first database: %w", err)
		}
		if err := disk.SyncDir(d.fs, d.path); err != nil {
			return "", fmt.Errorf("create the first database: %w", err)
		}
	case len(stores) > 1 || stores[0] != name:
		return "", hint.Add(report.Damaged.Wrap(fmt.Errorf("%s contains databases (%s), but no marker.%s.* file that names the current one",
			d.path, strings.Join(stores, ", "), markerName)), "replace this member")
	}
	if err := d.marker.Move(name); err != nil {
		return "", fmt.Errorf("create the first database: %w", err)
	}
	return name, nil
}

// stores lists the names of all stores.
func (d *directory) stores() ([]string, error) {
	names, err := d.fs.List(d.path)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", d.path, err)
	}
	var stores []string
	for _, name := range names {
		if strings.HasPrefix(name, storePrefix) {
			stores = append(stores, name)
		}
	}
	return stores, nil
}

// removeOthers removes stores that crashes left behind.
func (d *directory) removeOthers() error {
	if err := d.marker.RemoveObsolete(); err != nil {
		return fmt.Errorf("remove old markers from %s: %w", d.path, err)
	}
	stores, err := d.stores()
	if err != nil {
		return err
	}
	for _, name := range append(stores, creatingDir) {
		path := d.fs.PathJoin(d.path, name)
		if path == d.current {
			continue
		}
		if err := d.fs.RemoveAll(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove an unused database: %w", err)
		}
	}
	return nil
}

func (d *directory) close() error {
	return errors.Join(d.marker.Close(), d.lock.Close())
}

// storeDir is a store in the directory that is not, or no longer, current.
type storeDir struct {
	d      *directory
	path   string
	number uint64
}

// stage puts a store from another place into the directory, durably. The source stays
// complete, because the next start removes a store that has not become current.
func (d *directory) stage(from string) (storeDir, error) {
	s := storeDir{d: d, number: d.number + 1}
	s.path = d.fs.PathJoin(d.path, storeName(s.number))
	if err := syncFiles(d.fs, from); err != nil {
		return storeDir{}, err
	}
	if err := d.fs.RemoveAll(s.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return storeDir{}, err
	}
	if err := LinkStore(d.fs, from, s.path); err != nil {
		return storeDir{}, errors.Join(err, s.remove())
	}
	return s, nil
}

// errInDoubt is returned when it is unknown which store the marker names.
var errInDoubt = errors.New("it is unknown which database is current until the next start")

// makeCurrent moves the marker to s and returns the store it was at before.
// After an error the marker is where it was, unless the error is errInDoubt.
func (s storeDir) makeCurrent() (storeDir, error) {
	d := s.d
	if err := d.marker.Move(storeName(s.number)); err != nil {
		// A failed move may still have taken effect.
		if backErr := d.marker.Move(storeName(d.number)); backErr != nil {
			return storeDir{}, fmt.Errorf("%w: %w", errInDoubt, errors.Join(err, backErr))
		}
		return storeDir{}, err
	}
	before := storeDir{d: d, path: d.current, number: d.number}
	d.current, d.number = s.path, s.number
	return before, nil
}

func (s storeDir) remove() error { return s.d.fs.RemoveAll(s.path) }

// makeDir creates a directory and its missing parents, durably.
func makeDir(fs vfs.FS, path string) error {
	var parents []string
	for at := path; ; {
		if _, err := fs.Stat(at); err == nil {
			break
		} else if !errors.Is(err, os.ErrNotExist) {
			return err
		}
		parent := fs.PathDir(at)
		if parent == at {
			break
		}
		parents = append(parents, parent)
		at = parent
	}
	if err := fs.MkdirAll(path, 0o700); err != nil {
		return err
	}
	for _, parent := range parents {
		if err := disk.SyncDir(fs, parent); err != nil {
			return err
		}
	}
	return nil
}

// LinkStore creates a directory with hard links to the files of another one, durably. It
// copies them if the file system has no hard links. Pebble never changes a file that it
// finds when it opens a store.
func LinkStore(fs vfs.FS, from, to string) error {
	names, err := fs.List(from)
	if err != nil {
		return err
	}
	if err := makeDir(fs, to); err != nil {
		return err
	}
	for _, name := range names {
		source, target := fs.PathJoin(from, name), fs.PathJoin(to, name)
		// vfs.LinkOrCopy gives up at EPERM, which Linux returns for such a file system.
		err := fs.Link(source, target)
		if err != nil && !disk.IsFault(err) {
			err = vfs.Copy(fs, source, target)
		}
		if err != nil {
			return err
		}
	}
	return disk.SyncDir(fs, to)
}

// syncFiles makes the files in a directory without subdirectories durable.
func syncFiles(fs vfs.FS, path string) error {
	names, err := fs.List(path)
	if err != nil {
		return err
	}
	for _, name := range names {
		f, err := fs.Open(fs.PathJoin(path, name))
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return fmt.Errorf("sync %s: %w", name, err)
		}
	}
	return disk.SyncDir(fs, path)
}
