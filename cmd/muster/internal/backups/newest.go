package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/archive"
	"muster/provision/hint"
	"muster/provision/inventory"
)

// UnreadText says in one line which place cannot be read.
func UnreadText(u provision.UnreadPlace) string {
	return "the backups of " + u.Place + " cannot be read: " + strings.ReplaceAll(u.Err.Error(), "\n", "; ")
}

// IsNewest reports whether the source asks for the newest state of the continuous backup that the members write.
func (s Source) IsNewest(cluster *inventory.Cluster) bool {
	place, err := s.Place(cluster)
	_, object := s.split()
	return err == nil && s.History+object == "" && place.URL == provision.ArchivePlace(cluster).URL
}

// Choice is the backup that verify takes.
type Choice struct {
	Source
	// Notes say which one that is, and which places were left out.
	Notes []string
	// Failure is set if the backup location of the inventory has no backup, or cannot be read.
	Failure error
}

// OrNewest returns the source if it names a backup. Otherwise it takes the backup location, or else the newest snapshot.
func (s Source) OrNewest(ctx context.Context, cluster *inventory.Cluster, o provision.Options) (Choice, error) {
	c := Choice{Source: s}
	if s.File != "" || s.History != "" {
		return c, nil
	}
	place, _ := s.Place(cluster) // the inventory may have none
	if place.URL != "" {
		spans, err := provision.ListArchive(ctx, cluster, o, place)
		if err == nil && len(spans) > 0 {
			return c, nil
		}
		c.Failure = cmp.Or(err, hint.Add(errors.New(place.URL+" has no backup that can be restored"), "run muster status"))
	}
	all := provision.ListBackups(ctx, cluster, o, archive.Place{})
	for _, u := range all.Unread {
		c.Notes = append(c.Notes, "warning: "+UnreadText(u))
	}
	newest, err := all.NewestSnapshot()
	switch {
	case err != nil && c.Failure != nil:
		return Choice{Source: s, Notes: c.Notes}, nil //nolint:nilerr // reading the location explains what is wrong with it
	case err != nil && len(all.Unread) > 0:
		return c, hint.Add(errors.New("no backup was found in the places that can be read"), "run muster status, or pass a file")
	case err != nil:
		return c, usage.Error(fmt.Errorf("nothing can be verified: %w", err), hint.Of(err))
	}
	if c.File = newest.Path; c.onHost() {
		c.Notes = append(c.Notes, "note: the newest backup is "+c.File+", which is only on the hosts")
	}
	return c, nil
}
