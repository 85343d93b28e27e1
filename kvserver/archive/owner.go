package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/report"
)

// owner returns the name of the cluster that has written the head; "" if that is unknown.
func (h *head) owner(seenBy report.Writer) string {
	if h == nil {
		return ""
	}
	return seenBy.Owner(report.Writer{Name: h.Name, Token: h.Token})
}

// checkOwner keeps a cluster out of a location that has the backup of another one: a restore could take the data
// of the wrong cluster. A cluster that has a backup there already goes on, so that an intruder cannot end it.
func checkOwner(own report.Writer, all []*series) error {
	var other string
	for _, s := range all {
		switch name := s.head.owner(own); {
		case name == own.Name:
			return nil
		case name != "" && len(s.objects) > 0:
			other = name
		}
	}
	if other == "" || own.Name == "" {
		return nil
	}
	return hint.Add(fmt.Errorf("the location has the backup of cluster %s, so cluster %s does not write there", other, own.Name),
		"give this cluster a backup.to of its own, and run muster apply")
}

// checkLocation is checkOwner for both kinds of series. It reads the whole location, so it is only for a new series.
func checkLocation(ctx context.Context, store Store, own report.Writer) error {
	if own.Name == "" {
		return nil
	}
	all, err := allSeries(ctx, store)
	if errors.Is(err, objectstore.ErrUnavailable) || ctx.Err() != nil {
		return err
	}
	return checkOwner(own, all) // keys that may list only a folder leave the owner unknown
}

// checkOwner reads the head of the series, too: clusters in two networks can have one ID.
func (r *sending) checkOwner(ctx context.Context, series string) error {
	own := report.Writer{Name: r.Name, Token: r.Token}
	h, err := readHeadAt(ctx, r.store, series+"/"+periodicHead)
	if name := h.owner(own); err != nil || h != nil && (name == "" || name == own.Name) {
		return err
	}
	if err = checkLocation(ctx, r.store, own); err != nil && h != nil {
		r.result.Newest, r.result.Revision = time.Time{}, 0 // those snapshots are not of this cluster
	}
	return err
}
