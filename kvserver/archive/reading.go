package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"filippo.io/age"

	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/internal/base/progress"
	"muster/kvserver/internal/store/machine"
)

// unreadableError is returned for an object that is missing, or whose content is damaged. A failed
// upload can leave such an object, and others may have the same entries.
type unreadableError struct {
	error
	name string
}

func (e unreadableError) Unwrap() error { return e.error }

// reading finds the objects for a state, and others in place of those that are unreadable.
type reading struct {
	store      Store
	all        []*series
	point      Point
	identities []age.Identity
	// sound are the objects that were read to their end.
	sound map[string]bool
	// damage is the error of the last unreadable object.
	damage error
	// passing, unless nil, is called when a restore has the state at the index pass.
	passing func(*machine.Machine) error
	pass    uint64
}

func newReading(store Store, all []*series, point Point, identities []age.Identity) *reading {
	return &reading{store: store, all: all, point: point, identities: identities, sound: map[string]bool{}}
}

// exclude reports whether an error names a further unreadable object, which no span has from now on.
func (r *reading) exclude(err error) bool {
	var unreadable unreadableError
	if !errors.As(err, &unreadable) {
		return false
	}
	for _, s := range r.all {
		if at := slices.IndexFunc(s.objects, func(o object) bool { return o.name == unreadable.name && !o.unreadable }); at >= 0 {
			s.objects[at].unreadable, r.damage = true, unreadable
			return true
		}
	}
	return false
}

// sift reads objects until it has excluded one.
func (r *reading) sift(ctx context.Context, objects []object) (excluded bool, err error) {
	objects = slices.DeleteFunc(slices.Clone(objects), func(o object) bool { return r.sound[o.name] })
	store := readAhead(ctx, r.store, namesOf(objects))
	defer store.close()
	for _, o := range objects {
		err := readThrough(ctx, store, o, r.identities)
		if r.exclude(err) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		r.sound[o.name] = true
	}
	return false, nil
}

func readThrough(ctx context.Context, store Store, o object, identities []age.Identity) error {
	if o.snapshot {
		return read(ctx, store, o, identities, func(content io.Reader) error { return copySnapshot(io.Discard, content) })
	}
	_, err := readEntries(ctx, store, o, identities, o.first-1)
	return err
}

// resolve is Point.resolve for the objects that are not excluded. It keeps to the history that it has
// chosen first. Once an object was unreadable, it reads the objects of a state before it names that state in an error.
func (r *reading) resolve(ctx context.Context) (Span, time.Time, error) {
	for {
		spans := spansOf(r.all)
		span, at, err := r.point.resolve(spans)
		var gap gapError
		switch {
		case err == nil:
			r.point.History = span.History
			return span, at, nil
		case r.damage == nil:
			return Span{}, at, r.explain(err)
		case !slices.ContainsFunc(spans, func(s Span) bool { return s.History == r.point.History }):
			return Span{}, at, hint.Add(fmt.Errorf("the backup has no snapshot that can be read: %w", r.damage), otherBackup)
		case errors.As(err, &gap):
			excluded, failed := r.sift(ctx, gap.before.leadingTo(gap.before.To))
			if failed != nil {
				return Span{}, at, failed
			}
			if excluded {
				continue
			}
		}
		return Span{}, at, fmt.Errorf("%w (%w)", err, r.damage)
	}
}

// explain corrects the error for a location without a backup if that has only lost its snapshots.
func (r *reading) explain(err error) error {
	hadData := func(s *series) bool { return len(s.objects) > 0 || s.head != nil && s.head.Index > 0 }
	if !errors.Is(err, errEmpty) || !slices.ContainsFunc(r.all, hadData) {
		return err
	}
	return hint.Add(errors.New("the backup has lost its snapshots, so nothing can be restored from it"), otherBackup)
}

const otherBackup = "restore another backup; muster backup list shows them"

// readTries is how often a download is begun if it breaks off.
const readTries = 3

// read calls do with the content of an object, and again if the download breaks off.
func read(ctx context.Context, store Store, o object, identities []age.Identity, do func(io.Reader) error) error {
	for try := 1; ; try++ {
		body, err := store.Get(ctx, o.name)
		if errors.Is(err, fs.ErrNotExist) {
			return unreadableError{fmt.Errorf("read %s: %w", o.name, err), o.name}
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", o.name, err)
		}
		content := &download{ctx: ctx, body: io.TeeReader(body, progress.Begin(ctx, "reading the backup", o.size))}
		plain, err := unpack(o, content, identities)
		if err == nil {
			err = errors.Join(do(plain), plain.Close())
		}
		_ = body.Close() // it was only read
		var local *fs.PathError
		switch {
		case err == nil:
			return nil
		case errors.Is(content.broken, objectstore.ErrUnavailable) && try < readTries && ctx.Err() == nil:
			continue
		case content.broken != nil:
			err = content.broken
		case hint.Of(err) == "" && !errors.As(err, &local): // a missing key and a newer format have hints
			return unreadableError{fmt.Errorf("read %s: %w", o.name, err), o.name}
		}
		return fmt.Errorf("read %s: %w", o.name, err)
	}
}

// download keeps the error of the store, which a decoder would report as damaged content.
type download struct {
	ctx    context.Context
	body   io.Reader
	broken error
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.body.Read(p)
	err = cmp.Or(err, d.ctx.Err())
	if err != nil && !errors.Is(err, io.EOF) {
		d.broken = err
	}
	return n, err
}

// copySnapshot refuses an empty object, which is valid as a compressed stream.
func copySnapshot(to io.Writer, content io.Reader) error {
	n, err := io.Copy(to, content)
	if err == nil && n == 0 {
		return io.ErrUnexpectedEOF
	}
	return err
}
