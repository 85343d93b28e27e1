package archive

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"muster/kvserver/internal/lineage"
)

const (
	headFormat = 1
	headFile   = "head.json.zst"
	// largestHead is more than any head has.
	largestHead = 1 << 20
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
}

func headName(series string) string { return series + "/" + headFile }

// readHead returns nil for a head that cannot be read. A series is usable without its head, and
// the keys of a store may allow no reading.
func readHead(ctx context.Context, store Store, series string) *head {
	ctx, cancel := context.WithTimeout(ctx, stuckList)
	defer cancel()
	h := &head{}
	err := read(ctx, store, object{name: headName(series)}, nil, func(r io.Reader) error {
		text, err := io.ReadAll(io.LimitReader(r, largestHead))
		if err != nil {
			return err
		}
		return json.Unmarshal(text, h)
	})
	if err != nil || h.Format != headFormat {
		return nil
	}
	return h
}

func (h *head) write(ctx context.Context, store Store, series string) error {
	ctx, cancel := context.WithTimeout(ctx, stuckList)
	defer cancel()
	content := pack(nil, func(w io.Writer) error { return json.NewEncoder(w).Encode(h) })
	defer content.Close() //nolint:errcheck // it ends the writer
	if err := store.Put(ctx, headName(series), content); err != nil {
		return fmt.Errorf("write %s: %w", headName(series), err)
	}
	return nil
}

// partOf reports whether a later lineage has everything that the head describes.
func (h *head) partOf(later lineage.Lineage) bool {
	_, differ := lineage.Compare(h.Lineage, later)
	return !differ && h.Lineage.ID == later.ID && h.Lineage.Tip().Last <= later.Tip().Last
}

// missingIn returns how many revisions of the head a lineage lacks that has the same origin.
func (h *head) missingIn(own lineage.Lineage) int64 {
	if h.Lineage.ID != own.ID || h.partOf(own) {
		return 0
	}
	fork, _ := lineage.Compare(h.Lineage, own)
	if fork.Revision == 0 { // unknown
		return max(1, h.Revision-own.Tip().Revision)
	}
	return max(0, h.Revision-fork.Revision)
}
