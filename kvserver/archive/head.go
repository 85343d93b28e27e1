package archive

import (
	"cmp"
	"context"
	"errors"

	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/report"
	"muster/kvserver/report/lineage"
)

const (
	headFormat = 1
	headFile   = "head.json.zst"
)

// head says whose data a series has. It can be behind the series: the leader was killed before
// it wrote the head, or was of an earlier release.
type head struct {
	Format  int             `json:"format"`
	Lineage lineage.Lineage `json:"lineage"`
	// Index is the last entry that was written to the series; 0 before its first snapshot.
	Index uint64 `json:"index"`
	// Revision is that of the store at the end of the lineage.
	Revision int64 `json:"revision"`
	// Replaces are the IDs of the clusters that a restore has replaced by this one.
	Replaces []string `json:"replaces,omitempty"`
	// Endpoints are the client URLs of the voters, separated by commas.
	Endpoints string `json:"endpoints,omitempty"`
	// Token is the --initial-cluster-token of the leader.
	Token string `json:"token,omitempty"`
	// Name is that of the cluster in muster's inventory; empty if the writer does not know it.
	Name string `json:"name,omitempty"`
	// Keys is their number at Revision; nil if it is unknown.
	Keys *int64 `json:"keys,omitempty"`
	// Checksums are those of the objects since the last page.
	Checksums []checksum `json:"checksums,omitempty"`
}

func headName(series string) string { return series + "/" + headFile }

// readHead returns nil for a head that is missing, damaged or forbidden: a series is usable
// without it. Only a store that is unavailable is an error.
func readHead(ctx context.Context, store Store, series string) (*head, error) {
	return readHeadAt(ctx, store, headName(series))
}

func readHeadAt(ctx context.Context, store Store, name string) (*head, error) {
	h := &head{}
	switch err := readJSON(ctx, store, name, h); {
	case errors.Is(err, objectstore.ErrUnavailable):
		return nil, err
	case err == nil && h.Format == headFormat:
		return h, nil
	}
	return nil, nil
}

// partOf reports whether a later lineage has everything that the head describes.
func (h *head) partOf(later lineage.Lineage) bool {
	_, differ := lineage.Compare(h.Lineage, later)
	return !differ && h.Lineage.ID == later.ID && h.Lineage.Tip().Last <= later.Tip().Last
}

// missingIn returns how many revisions of the head a lineage lacks that has the same origin.
func (h *head) missingIn(own lineage.Lineage) int64 {
	relation, common := report.Compare(report.End("", own), report.End("", h.Lineage))
	if h.Lineage.ID != own.ID || relation != report.Behind && relation != report.Forked {
		return 0
	}
	return max(1, h.Revision-cmp.Or(common, own.Tip().Revision))
}
