package keyusage

import (
	"context"
	"errors"
	"hash/maphash"
	"os"
	"time"

	"muster/provision/base/keyname"
	"muster/provision/hint"
	"muster/provision/snapshot"
)

// Backup is a snapshot that is not encrypted.
type Backup struct {
	// Name is for the report.
	Name, File string
	// Time is that of its state; zero if it is unknown.
	Time time.Time
	// The writes after the revision Since were made within Window. Window is 0 if that is unknown.
	Since  int64
	Window time.Duration
}

// OfBackup counts the keys of a snapshot, or of a copy of etcd's database file.
func OfBackup(ctx context.Context, b Backup, o Options) (*Report, error) {
	w := newWrites(o)
	w.window = b.Window
	s, err := readFile(ctx, b.File, o, func(layout keyname.Layout, r snapshot.Record) {
		if b.Window > 0 && r.Revision > b.Since {
			w.layout = layout
			w.add(string(r.Key), len(r.Value))
		}
	})
	if err != nil {
		return nil, err
	}
	switch {
	case b.Window == 0:
		s.notes = append(s.notes, "this backup cannot tell writes per second: it has no times of single writes")
	case s.compacted > b.Since:
		s.notes, w = append(s.notes, "this state cannot tell writes per second: its last writes are compacted"), newWrites(o)
	}
	s.time, s.notes = b.Time, append(s.notes, "a backup cannot tell the share of the quota, or the time until it is full")
	r := newReport(s, w)
	r.Source = b.Name
	return r, nil
}

// readFile calls also with every record.
func readFile(ctx context.Context, file string, o Options, also func(keyname.Layout, snapshot.Record)) (*sizes, error) {
	info, err := os.Stat(file)
	if err != nil {
		return nil, hint.Add(err, "pass a snapshot; muster backup list shows those of the inventory")
	}
	s := newSizes(o)
	if summed, err := snapshot.CheckReadable(ctx, file); err != nil {
		return nil, err
	} else if !summed {
		s.notes = append(s.notes, "the file has no checksum, so damage can go unnoticed")
	}
	err = s.readRecords(ctx, file, info.Size(), also)
	if errors.Is(err, snapshot.ErrDatabase) {
		err = hint.Add(err, "use a complete file that muster backup or etcdctl snapshot save has written")
	}
	return s, err
}

// readRecords reads the file twice, so that it keeps a few bytes for each key, and no names.
func (s *sizes) readRecords(ctx context.Context, file string, fileBytes int64, also func(keyname.Layout, snapshot.Record)) (err error) {
	const activity = "reading the snapshot"
	if s.compacted, err = snapshot.CompactedRevision(file); err != nil {
		return err
	}
	s.revision = s.compacted
	type versions struct {
		all, unread uint32
		bytes       int64
	}
	seed, keys := maphash.MakeSeed(), map[uint64]versions{}
	var detector keyname.Detector
	var first, second int64 // bytes read
	err = snapshot.Records(ctx, file, func(r snapshot.Record) error {
		hash, size := maphash.Bytes(seed, r.Key), int64(len(r.Key)+len(r.Value))
		v := keys[hash]
		keys[hash] = versions{v.all + 1, v.unread + 1, v.bytes + size}
		first += size
		s.revision = max(s.revision, r.Revision)
		s.tell(activity, first, 2*fileBytes)
		detector.See(string(r.Key), !r.Deleted)
		return nil
	})
	if err != nil {
		return err
	}
	s.layout = detector.Layout(s.EtcdPrefix)
	return snapshot.Records(ctx, file, func(r snapshot.Record) error {
		also(s.layout, r)
		hash, size := maphash.Bytes(seed, r.Key), int64(len(r.Key)+len(r.Value))
		second += size
		s.tell(activity, first+second, 2*first)
		v := keys[hash]
		if v.unread > 1 {
			v.unread--
			keys[hash] = v
			return nil
		}
		k := Key{Key: string(r.Key), OldVersions: int64(v.all), OldBytes: v.bytes}
		if !r.Deleted {
			k.LiveBytes, k.Version, k.OldVersions, k.OldBytes = size, r.Version, k.OldVersions-1, k.OldBytes-size
		}
		s.add(k)
		return nil
	})
}
