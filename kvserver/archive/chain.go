package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/objectstore"
)

// errDamaged is wrapped when an object is missing, or is not what was written.
var errDamaged = errors.New("the backup is damaged")

var errShortList = hint.Add(errors.New("the backup location does not list all its objects"),
	"check the backup location, and any proxy or cache before it")

// extend adds an object that was written. A snapshot may be older than the last log.
func (p *position) extend(sum checksum) {
	o, _ := parseObject(sum.Name)
	p.sums.add(sum)
	switch {
	case o.snapshot && (len(p.chain) > 0 || o.last >= p.last):
		later := slices.DeleteFunc(p.chain, func(log object) bool { return log.last <= o.last })
		p.chain, p.logged = append([]object{o}, later...), 0
		p.sums.keepOnly(p.chain)
		p.checkPause = 0
	case len(p.chain) > 0:
		p.chain = append(p.chain, o)
	}
	p.last = max(p.last, o.last)
}

// checkChain compares the chain with the list of the store. If an object is damaged, the next
// attempt writes its entries again, and a snapshot.
func (u *uploader) checkChain(ctx context.Context) error {
	p := u.next
	first := p.chain[0].last
	if len(p.chain) > 1 {
		first = p.chain[1].first
	}
	// Older logs are most of the archive. Snapshots and marks sort behind all logs.
	found, err := entries(ctx, u.store, p.series+"/", logPrefix(p.series, first))
	if err != nil {
		return err
	}
	listed, versions := map[string]objectstore.Entry{}, map[string]string{}
	for _, e := range found {
		listed[e.Name] = e
	}
	for i, o := range p.chain {
		err := u.checkObject(ctx, o.name, listed)
		if errors.Is(err, errDamaged) {
			u.snapshot.stop()
			u.reportDamage(err)
			if i > 0 {
				p.last = p.chain[i-1].last
			}
			p.chain = nil
		}
		if err != nil {
			return err
		}
		versions[o.name] = listed[o.name].Version
	}
	p.versions = versions
	p.checked, p.checkPause = u.Clock.Now(), time.Duration(chainPace.pause(len(found)))*u.Every
	return nil
}

// checkObject reads an object only if the list gives a reason to doubt it.
func (u *uploader) checkObject(ctx context.Context, name string, listed map[string]objectstore.Entry) error {
	if _, marked := listed[unusableName(name)]; marked {
		return fmt.Errorf("%w: %s was changed", errDamaged, name)
	}
	entry, found := listed[name]
	if !found {
		content, err := u.store.Get(ctx, name)
		switch {
		case err == nil:
			return errors.Join(errShortList, content.Close())
		case errors.Is(err, objectstore.ErrUnavailable):
			return fmt.Errorf("read %s: %w", name, err)
		}
		return hint.Add(fmt.Errorf("%w: %s is missing", errDamaged, name), "check the expiry rules of the bucket, and who else deletes in it")
	}
	sum, known := u.next.sums.byName[name]
	version, seen := u.next.versions[name]
	if known && !entry.Modified.IsZero() && (entry.Size != sum.Size || seen && version != entry.Version) {
		return sum.compare(ctx, u.store)
	}
	return nil
}

func (u *uploader) reportDamage(cause error) {
	u.Metrics.brokenChain.Store(true)
	u.Metrics.objectLost.Set(float64(u.Clock.Now().Unix()))
	u.Logger.Error("an object of the continuous backup is lost; writing a new snapshot", "in", u.Place.URL, "error", cause, "hint", hint.Of(cause))
}
