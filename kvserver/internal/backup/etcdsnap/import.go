package etcdsnap

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/coreos/go-semver/semver"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/hint"
	"muster/kvserver/internal/base/progress"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/mvcc"
)

// Restore makes dir, which must not exist, a state of what the snapshot holds,
// for machine.Install. Memory is bounded. The same snapshot makes the same
// state everywhere. Errors are ErrChecksum, ErrForeign, mvcc.ErrDamaged, the context's and
// failures of the disk; dir is of no use then.
func (f *File) Restore(ctx context.Context, dir string, opts machine.Options) error {
	return f.RestoreWith(ctx, dir, opts, Changes{})
}

// Changes say how a restored state differs from its snapshot.
type Changes struct {
	// Revision, unless 0, is where the state begins. All earlier revisions are compacted.
	Revision int64
	// Disarm leaves out the alarms.
	Disarm bool
	// Admit, unless empty, is a user who gets the role root if authentication is enabled.
	Admit string
	// Sequel, unless nil, is called when the keys are loaded. It returns what WriteSequel has written
	// of a later snapshot. The state is then that of the later snapshot.
	Sequel func() (*File, error)
}

// RestoreWith is Restore with changes.
func (f *File) RestoreWith(ctx context.Context, dir string, opts machine.Options, changes Changes) error {
	if !f.unverified {
		return f.restore(ctx, dir, opts, changes)
	}
	building, cancel := context.WithCancel(ctx)
	defer cancel()
	verified := make(chan error, 1)
	go func() {
		_, err := verify(progress.WithLogger(ctx, nil), f.path) // the load shows the progress of both
		if verified <- err; err != nil {
			cancel()
		}
	}()
	err := f.restore(building, dir, opts, changes)
	return cmp.Or(<-verified, err)
}

func (f *File) restore(ctx context.Context, dir string, opts machine.Options, changes Changes) error {
	builder, err := machine.NewBuilder(dir, opts)
	if err != nil {
		return fmt.Errorf("restore %s: %w", f.path, err)
	}
	compacted, err := f.read(ctx, builder, changes)
	if err != nil {
		return errors.Join(fmt.Errorf("restore %s: %w", f.path, err), builder.Discard())
	}
	if err := builder.Finish(compacted); err != nil {
		return fmt.Errorf("restore %s: %w", f.path, err)
	}
	return nil
}

func (f *File) read(ctx context.Context, to *machine.Builder, changes Changes) (compacted int64, err error) {
	r := &reader{ctx: ctx, to: to, changes: changes}
	if changes.Sequel != nil {
		if err := r.take(f, r.meta, r.history); err != nil {
			return 0, err
		}
		if f, err = changes.Sequel(); err != nil {
			return 0, err
		}
		defer f.Close() //nolint:errcheck // it is only read
	}
	err = r.take(f, r.meta, r.history, r.leases, r.alarms, r.auth, r.v2)
	return cmp.Or(changes.Revision, r.compacted), err
}

// take runs steps that read a file.
func (r *reader) take(f *File, steps ...func() error) error {
	return view(f.db, func(tx *bbolt.Tx) error {
		readAhead(tx)
		r.tx = tx
		for _, step := range steps {
			if err := step(); err != nil {
				return err
			}
		}
		return nil
	})
}

// view returns an error where bbolt panics or faults because a database is
// inconsistent although its checksum is correct.
func view(db *bbolt.DB, read func(*bbolt.Tx) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: the database is damaged: %v", ErrForeign, cause)
		}
	}()
	return db.View(read)
}

// reader hands the buckets of a snapshot to a builder.
type reader struct {
	ctx       context.Context
	tx        *bbolt.Tx
	to        *machine.Builder
	changes   Changes
	compacted int64
}

// required returns a bucket that every etcd has.
func (r *reader) required(b backend.Bucket) (*bbolt.Bucket, error) {
	found := r.tx.Bucket(b.Name())
	if found == nil {
		return nil, fmt.Errorf("%w: bucket %q is missing", ErrForeign, b.Name())
	}
	return found, nil
}

// each calls fn with what is in a bucket, which may be missing.
func (r *reader) each(b backend.Bucket, fn func(key, value []byte) error) error {
	bucket := r.tx.Bucket(b.Name())
	if bucket == nil {
		return nil
	}
	return bucket.ForEach(func(key, value []byte) error {
		if err := r.ctx.Err(); err != nil {
			return err
		}
		if err := fn(key, value); err != nil {
			return fmt.Errorf("bucket %s, key %x: %w", b.Name(), key, err)
		}
		return nil
	})
}

// meta finds the compacted revision. Like etcd after a restart it takes a
// compaction that was scheduled for one that has been made; what it should
// have removed goes when the store is purged.
func (r *reader) meta() error {
	meta, err := r.required(schema.Meta)
	if err != nil {
		return err
	}
	r.compacted = -1
	for _, name := range [][]byte{schema.FinishedCompactKeyName, schema.ScheduledCompactKeyName} {
		value := meta.Get(name)
		if value == nil {
			continue
		}
		rev, _, err := parseRevision(value)
		if err != nil {
			return fmt.Errorf("bucket meta, %s: %w", name, err)
		}
		r.compacted = max(r.compacted, rev.Main)
	}
	// Versions before 3.6 store none, and the same buckets.
	value := meta.Get(schema.MetaStorageVersionName)
	if value == nil {
		return nil
	}
	has, err := semver.NewVersion(string(value))
	if err != nil {
		return fmt.Errorf("%w: its storage version is %q", ErrForeign, value)
	}
	if known := semver.New(Version); has.Major != known.Major || has.Minor > known.Minor {
		return hint.Add(fmt.Errorf("%w: its storage version is %s, this musterd supports up to %s", ErrForeign, has, known), "use a newer musterd")
	}
	return nil
}

func (r *reader) history() error {
	if _, err := r.required(schema.Key); err != nil {
		return err
	}
	meter := progress.Begin(r.ctx, "restoring the snapshot", r.tx.Size())
	return r.each(schema.Key, func(key, value []byte) error {
		meter.Add(int64(len(key) + len(value)))
		rev, tombstone, err := parseRevision(key)
		if err != nil {
			return err
		}
		record, err := mvcc.ParseRecord(value)
		if err != nil {
			return err
		}
		change := mvcc.Change{Rev: rev, Tombstone: tombstone, Key: record.Key}
		if !tombstone {
			change.Record = value
			// A record of nothing at all is what "etcdutl snapshot restore
			// --bump-revision" leaves.
			if len(value) > 0 && (len(record.Key) == 0 || record.ModRevision != rev.Main) {
				return fmt.Errorf("%w: it contains key %q at revision %d", ErrForeign, record.Key, record.ModRevision)
			}
		}
		return r.to.Change(change)
	})
}

func (r *reader) leases() error {
	return r.each(schema.Lease, func(_, value []byte) error {
		var l leasepb.Lease
		if err := proto.Unmarshal(value, &l); err != nil {
			return fmt.Errorf("%w: %w", ErrForeign, err)
		}
		return r.to.Lease(machine.Lease{ID: l.ID, TTL: l.TTL, Remaining: l.RemainingTTL})
	})
}

func (r *reader) alarms() error {
	if r.changes.Disarm {
		return nil
	}
	return r.each(schema.Alarm, func(key, _ []byte) error {
		alarm := &pb.AlarmMember{}
		if err := proto.Unmarshal(key, alarm); err != nil {
			return fmt.Errorf("%w: %w", ErrForeign, err)
		}
		return r.to.Alarm(alarm)
	})
}

func (r *reader) auth() error {
	var enabled bool
	var revision uint64
	if bucket := r.tx.Bucket(schema.Auth.Name()); bucket != nil {
		value := bucket.Get(schema.AuthEnabledKeyName)
		enabled = len(value) == 1 && value[0] == 1
		if value := bucket.Get(schema.AuthRevisionKeyName); len(value) == 8 {
			revision = binary.BigEndian.Uint64(value)
		}
	}
	var users []*authpb.User
	err := r.each(schema.AuthUsers, func(_, value []byte) error {
		user := &authpb.User{}
		users = append(users, user)
		return proto.Unmarshal(value, user)
	})
	if err != nil {
		return err
	}
	var roles []*authpb.Role
	err = r.each(schema.AuthRoles, func(_, value []byte) error {
		role := &authpb.Role{}
		roles = append(roles, role)
		return proto.Unmarshal(value, role)
	})
	if err != nil {
		return err
	}
	if enabled && r.changes.Admit != "" {
		users, revision = withRoot(r.changes.Admit, users, revision)
	}
	return r.to.Auth(enabled, revision, users, roles)
}

// withRoot gives a user the role root. A new one has no password.
func withRoot(name string, users []*authpb.User, revision uint64) ([]*authpb.User, uint64) {
	const root = "root"
	at, found := slices.BinarySearchFunc(users, name, func(u *authpb.User, name string) int { return cmp.Compare(string(u.Name), name) })
	if !found {
		users = slices.Insert(users, at, &authpb.User{Name: []byte(name), Options: &authpb.UserAddOptions{NoPassword: true}})
	}
	if slices.Contains(users[at].Roles, root) {
		return users, revision
	}
	users[at].Roles = append(users[at].Roles, root)
	slices.Sort(users[at].Roles)
	return users, revision + 1
}

func (r *reader) v2() error { return r.each(v2Bucket{}, r.to.V2) }
