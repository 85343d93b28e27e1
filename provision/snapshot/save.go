package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/base/meter"
	"muster/provision/hint"
)

const (
	// A snapshot holds every secret of the cluster.
	fileMode fs.FileMode = 0o600
	dirMode  fs.FileMode = 0o700

	// askTimeout bounds the questions before the snapshot itself, which may take any time.
	askTimeout = 10 * time.Second
	// stallTimeout ends a snapshot that makes no progress. The member also gets a second for each MiB, because it
	// may write the whole file before it sends the first byte.
	stallTimeout = 2 * time.Minute

	partSuffix = ".part"
	suffix     = ".db"
)

// Place says where snapshots go: into a file, or into a directory that keeps
// the newest ones.
type Place struct {
	// Dir is made if it does not exist.
	Dir string
	// File is the name in Dir; empty for a name that says cluster, time and
	// revision.
	File string
	// Keep is how many snapshots of the cluster stay in Dir, this one
	// included; 0 keeps all. It has no effect with a File.
	Keep int
	// OfMember is for a Dir that other hosts may save to at the same time. Keep then counts for each member.
	OfMember bool
	// Recipient is the age public key that encrypts the snapshot, or several with commas between them; empty for none.
	Recipient string
	// Unencrypted keeps an operation from using the recipient of the inventory.
	Unencrypted bool
	// Progress, unless nil, is told how many bytes have come, of about how many.
	Progress func(done, total int64)
}

// PlaceFor understands the argument of a command: an existing directory, a
// path that ends in a separator and a name without an extension are
// directories, any other name is a file's.
func PlaceFor(path string, keep int) Place {
	info, err := os.Stat(path)
	dir := strings.HasSuffix(path, string(filepath.Separator)) || filepath.Ext(path) == ""
	if err == nil {
		dir = info.IsDir()
	}
	if dir {
		return Place{Dir: filepath.Clean(path), Keep: keep}
	}
	return Place{Dir: filepath.Dir(path), File: filepath.Base(path)}
}

// ErrPlace is wrapped by the errors of a Save that another member would not
// help against: the place cannot be written to, or is taken.
var ErrPlace = errors.New("the snapshot cannot be saved")

// Saved is the outcome of a Save.
type Saved struct {
	Manifest
	// Removed are the older snapshots that Keep has made room of, by path.
	Removed []string
}

// Save saves a snapshot of the member that the client talks to. Everything that
// any member of the cluster had acknowledged before Save was called is in it. The
// file appears under its name when it is complete, checked and on disk; whatever
// happens before leaves at most a hidden file that the next Save overwrites.
//
// The names of cluster and member are taken from the origin, the rest is asked.
// When an error comes with a snapshot, the snapshot is good and removing older
// ones failed. Errors of the place wrap ErrPlace.
func (p Place) Save(ctx context.Context, client *clientv3.Client, origin Origin) (*Saved, error) {
	return placeError(p.save(ctx, origin, func(f *os.File, m *Manifest) error { return fetch(ctx, client, f, m, p.Progress) }))
}

// Receive is Save for a snapshot that a function writes, and that has the state of a time.
func (p Place) Receive(ctx context.Context, origin Origin, at time.Time, write func(io.Writer) error) (*Saved, error) {
	return placeError(p.save(ctx, origin, func(f *os.File, m *Manifest) (err error) {
		m.Time = at.UTC().Truncate(time.Second)
		m.Contents, err = Fill(ctx, f, write)
		return err
	}))
}

func placeError(saved *Saved, err error) (*Saved, error) {
	var local *fs.PathError
	var renaming *os.LinkError
	if errors.As(err, &local) || errors.As(err, &renaming) || errors.Is(err, errTaken) {
		err = fmt.Errorf("%w: %w", ErrPlace, err)
	}
	return saved, err
}

// errTaken is wrapped when somebody else has the place.
var errTaken = errors.New("the destination is in use")

func (p Place) save(ctx context.Context, origin Origin, fill func(*os.File, *Manifest) error) (*Saved, error) {
	if err := os.MkdirAll(p.Dir, dirMode); err != nil {
		return nil, fmt.Errorf("create a directory for snapshots: %w", err)
	}
	if p.File != "" {
		if err := p.vacant(filepath.Join(p.Dir, p.File)); err != nil {
			return nil, err
		}
	}
	part, err := p.open(origin)
	if err != nil {
		return nil, err
	}
	defer part.Close()
	m := Manifest{Format: manifestFormat, Time: time.Now().UTC().Truncate(time.Second), Origin: origin}
	if err := fill(part.File, &m); err != nil {
		return nil, errors.Join(err, os.Remove(part.Name()))
	}
	m.File = p.File
	if m.File == "" {
		m.File = p.nameOf(&m)
	}
	m.Path = filepath.Join(p.Dir, m.File)
	err = p.claim(m.Path)
	for p.File == "" && errors.Is(err, errTaken) { // in the same second: use the next second in the name
		m.Time = m.Time.Add(time.Second)
		m.File = p.nameOf(&m)
		m.Path = filepath.Join(p.Dir, m.File)
		err = p.claim(m.Path)
	}
	if err != nil {
		return nil, errors.Join(err, os.Remove(part.Name()))
	}
	if p.Recipient != "" {
		m.EncryptedSize, err = encrypt(ctx, part.Name(), m.Path, p.Recipient)
		if err = errors.Join(err, os.Remove(part.Name())); err != nil {
			_ = os.Remove(manifestPath(m.Path)) // only a claim has made one
			return nil, err
		}
	} else if err := os.Rename(part.Name(), m.Path); err != nil {
		return nil, fmt.Errorf("rename the snapshot: %w", err)
	}
	if err := m.write(); err != nil { // flushes the directory
		return nil, err
	}
	saved := &Saved{Manifest: m}
	if p.File == "" && p.Keep > 0 {
		saved.Removed, err = prune(p, m)
	}
	return saved, err
}

func (p Place) nameOf(m *Manifest) string {
	if p.Recipient != "" {
		return m.ownName() + EncryptedSuffix
	}
	return m.ownName()
}

// claim is vacant, and with OfMember keeps other hosts from the name by an empty manifest.
func (p Place) claim(path string) error {
	if err := p.vacant(path); err != nil || !p.OfMember {
		return err
	}
	file, err := os.OpenFile(manifestPath(path), os.O_CREATE|os.O_EXCL|os.O_WRONLY, fileMode)
	if errors.Is(err, fs.ErrExist) {
		return errTaken
	}
	if err != nil {
		return err
	}
	return file.Close()
}

// vacant refuses to write over anything.
func (p Place) vacant(path string) error {
	for _, path := range []string{path, manifestPath(path)} {
		if _, err := os.Lstat(path); err == nil {
			return hint.Add(fmt.Errorf("%w: %s exists", errTaken, path), "pass another file, or a directory, in which every snapshot gets a unique name")
		} else if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("look for %s: %w", path, err)
		}
	}
	return nil
}

// open opens the hidden file that a snapshot is written to, and locks it.
func (p Place) open(origin Origin) (*fileutil.LockedFile, error) {
	cluster := origin.Cluster
	name := "." + cmp.Or(p.File, cluster) + partSuffix
	if p.OfMember {
		name = "." + cluster + "." + origin.Member + partSuffix
	}
	path := filepath.Join(p.Dir, name)
	for range 10 { // the file that was opened may get its name before it is locked
		part, err := fileutil.TryLockFile(path, os.O_CREATE|os.O_RDWR, fileMode)
		if errors.Is(err, fileutil.ErrLocked) {
			return nil, hint.Add(fmt.Errorf("%w: another process is saving a snapshot of %s to %s", errTaken, cluster, p.Dir), "wait until it ends")
		}
		if err != nil {
			return nil, fmt.Errorf("open a file for the snapshot: %w", err)
		}
		mine, err := part.Stat()
		if err == nil {
			var there os.FileInfo
			if there, err = os.Stat(path); err == nil && os.SameFile(mine, there) {
				if err := part.Truncate(0); err != nil {
					return nil, errors.Join(fmt.Errorf("empty the file for the snapshot: %w", err), part.Close())
				}
				return part, nil
			}
		}
		_ = part.Close() // it is another's by now
	}
	return nil, fmt.Errorf("%w: other processes keep replacing %s", errTaken, path)
}

// fetch writes the member's snapshot to the file, checks it
// and completes the manifest.
func fetch(ctx context.Context, client *clientv3.Client, f *os.File, m *Manifest, progress func(done, total int64)) error {
	// A linearizable read makes the member catch up with what the cluster has
	// acknowledged; a snapshot is of what the member has.
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	read, err := client.Get(asking, "\x00", clientv3.WithCountOnly())
	if err != nil {
		return fmt.Errorf("get the revision of %s: %w", m.Member, err)
	}
	status, err := client.Status(asking, client.Endpoints()[0])
	if err != nil {
		return fmt.Errorf("get the status of %s: %w", m.Member, err)
	}
	m.ClusterID, m.MemberID = fmt.Sprintf("%x", read.Header.ClusterId), fmt.Sprintf("%x", read.Header.MemberId)
	m.ServerVersion = status.Version
	var broken error
	m.Contents, err = Fill(ctx, f, func(to io.Writer) error {
		broken = receive(ctx, client, to, m.Member, status.DbSize, progress)
		return broken
	})
	if err != nil {
		return cmp.Or(broken, fmt.Errorf("check the snapshot from %s: %w", m.Member, err))
	}
	if m.Revision < read.Header.Revision {
		return fmt.Errorf("check the snapshot from %s: it ends at revision %d, but the cluster had acknowledged revision %d before", m.Member, m.Revision, read.Header.Revision)
	}
	return nil
}

func receive(ctx context.Context, client *clientv3.Client, to io.Writer, from string, size int64, progress func(done, total int64)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := stallTimeout + time.Duration(size>>20)*time.Second
	stalled := time.AfterFunc(limit, func() { cancel(fmt.Errorf("no progress for %v", limit)) })
	defer stalled.Stop()
	response, err := client.SnapshotWithVersion(ctx)
	if err != nil {
		return fmt.Errorf("request a snapshot from %s: %w", from, cmp.Or(context.Cause(ctx), err))
	}
	_, err = io.Copy(io.MultiWriter(to, &meter.Counter{Total: size, Tell: func(done, total int64) {
		if stalled.Reset(limit); progress != nil {
			progress(done, total)
		}
	}}), response.Snapshot)
	if err := errors.Join(err, response.Snapshot.Close()); err != nil {
		return fmt.Errorf("receive the snapshot from %s: %w", from, cmp.Or(context.Cause(ctx), err))
	}
	return nil
}
