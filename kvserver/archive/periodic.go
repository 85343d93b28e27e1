package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"time"

	"filippo.io/age"

	"muster/kvserver/hint"
	"muster/kvserver/report"
)

// A periodic series has the scheduled snapshots of an etcd, and no log. Its names differ from all of the
// continuous backup, so no leader and no earlier release takes them for its own.

const (
	periodicHead = "history.json.zst"
	periodicTime = "20060102T150405Z"
)

var periodicName = regexp.MustCompile(`^([0-9a-f]+\.\d+)/snapshot-(\d{8}T\d{6}Z)-r(\d+)-(\d+)B\.db(\.age)?$`)

// periodicObject names a snapshot. Its size is in the name, so a list shows what a failed upload has left.
func periodicObject(series string, at time.Time, revision, size int64, encrypted bool) string {
	name := fmt.Sprintf("%s/snapshot-%s-r%d-%dB.db", series, at.UTC().Format(periodicTime), revision, size)
	if encrypted {
		name += encryptedSuffix
	}
	return name
}

// periodicSeries returns those of a listing, in the order of their numbers, and without their heads. In their
// objects, last is the revision. It also returns the objects that are incomplete.
func (l listing) periodicSeries() (all []*series, parts []object) {
	var objects []object
	for _, name := range l.names {
		m := periodicName.FindStringSubmatch(name)
		if m == nil {
			continue
		}
		at, err1 := time.Parse(periodicTime, m[2])
		revision, err2 := strconv.ParseUint(m[3], 10, 63)
		size, err3 := strconv.ParseInt(m[4], 10, 64)
		o := object{name: name, cluster: m[1], last: revision, snapshot: true, plain: true, time: at, size: size, sized: true}
		switch entry := l.entries[name]; {
		case errors.Join(err1, err2, err3) != nil:
		case !entry.Modified.IsZero() && entry.Size != size:
			parts = append(parts, o)
		default:
			objects = append(objects, o)
		}
	}
	slices.SortFunc(objects, func(a, b object) int {
		bySeries := cmp.Or(cmp.Compare(len(a.cluster), len(b.cluster)), cmp.Compare(a.cluster, b.cluster))
		return cmp.Or(bySeries, cmp.Compare(a.last, b.last), a.time.Compare(b.time))
	})
	all = group(objects)
	for _, s := range all {
		s.periodic = true
	}
	return all, parts
}

// readPeriodic is periodicSeries with the heads.
func (l listing) readPeriodic(ctx context.Context) (all []*series, err error) {
	all, _ = l.periodicSeries()
	for _, s := range all {
		if s.head, err = readHeadAt(ctx, l.store, s.name+"/"+periodicHead); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// periodicSpan is the one span of such a series. It has no index, because a snapshot does not show one.
func (s *series) periodicSpan() Span {
	span := Span{Cluster: s.cluster(), History: s.name, Snapshots: len(s.objects), Periodic: true, series: s, objects: s.objects}
	span.takeIdentity()
	span.Revision = int64(s.tip().last) // some stores never replace the head
	span.From, span.To = extent(s.objects, time.Now())
	if h := s.head; h != nil && h.Revision == span.Revision {
		span.Keys = h.Keys
	}
	return span
}

// savePeriodic copies the last snapshot before a time as it is. It takes no earlier one in the place of a
// damaged one, because that has fewer writes.
func (s Span) savePeriodic(ctx context.Context, store Store, at time.Time, file string, identities []age.Identity) (*State, error) {
	o, part := s.leadingTo(at)[0], file+".part"
	defer os.Remove(part) //nolint:errcheck // it is gone after a success
	err := read(ctx, store, o, identities, func(content io.Reader) error {
		out, err := os.OpenFile(part, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
		if err != nil {
			return err
		}
		return errors.Join(cmp.Or(copySnapshot(out, content), checkTrailer(out)), out.Sync(), out.Close())
	})
	if position := slices.Index(s.objects, o); errors.As(err, new(unreadableError)) && position > 0 {
		return nil, hint.Add(err, report.RestoreAt+" the snapshot before it", s.objects[position-1].time.Format(time.RFC3339))
	}
	if err != nil {
		return nil, err
	}
	return &State{Cluster: s.Cluster, History: s.History, Time: o.time, Revision: int64(o.last), Periodic: true}, os.Rename(part, file)
}

// checkTrailer compares a snapshot with the SHA-256 at its end.
func checkTrailer(file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	size, sum, trailer := max(0, info.Size()-sha256.Size), sha256.New(), make([]byte, sha256.Size)
	if _, err := io.Copy(sum, io.NewSectionReader(file, 0, size)); err != nil {
		return err
	}
	if _, err := file.ReadAt(trailer, size); err != nil {
		return noEOF(err)
	}
	if !bytes.Equal(trailer, sum.Sum(nil)) {
		return errors.New("its checksum does not match its content")
	}
	return nil
}

// withoutPeriodic is for readers that need a log.
func withoutPeriodic(all []*series) []*series {
	return slices.DeleteFunc(all, func(s *series) bool { return s.periodic })
}
