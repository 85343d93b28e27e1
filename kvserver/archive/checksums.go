package archive

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"filippo.io/age"

	"muster/kvserver/internal/backup/objectstore"
)

// checksum describes an object as it is stored, so that it can be checked without its key.
type checksum struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
	// Recipient is the fingerprint of the keys that the object is encrypted to.
	Recipient string `json:"recipient,omitempty"`
	// Earliest is the lowest time among the entries of a log.
	Earliest time.Time `json:"earliest,omitzero"`
}

// fingerprint hides the public key, which is enough to write objects that look genuine.
func fingerprint(recipient age.Recipient) string {
	if recipient == nil {
		return ""
	}
	text := fmt.Sprintf("%T", recipient)
	if key, ok := recipient.(fmt.Stringer); ok {
		text = key.String()
	}
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// compare reads the object. If it differs, compare marks it as unusable, for the leader and for
// restores, and the error wraps errDamaged.
func (c checksum) compare(ctx context.Context, store Store) error {
	stored, err := measure(ctx, store, c.Name)
	if err != nil || stored.SHA256 == c.SHA256 {
		return err
	}
	damage := fmt.Errorf("%w: %s has %d bytes with the SHA-256 %s, and was written with %d and %s", errDamaged, c.Name, stored.Size, stored.SHA256, c.Size, c.SHA256)
	return errors.Join(damage, store.Put(ctx, unusableName(c.Name), strings.NewReader(damage.Error()+"\n")))
}

// measure returns the size and the SHA-256 of a stored object.
func measure(ctx context.Context, store Store, name string) (checksum, error) {
	content, err := store.Get(ctx, name)
	sum := newSummer()
	if err == nil {
		_, err = io.Copy(sum, content)
		err = errors.Join(err, content.Close())
	}
	if err != nil {
		return checksum{}, fmt.Errorf("read %s: %w", name, err)
	}
	return sum.checksum(name), nil
}

// summer has a lock, because an abandoned upload may still write to it.
type summer struct {
	mu   sync.Mutex
	hash hash.Hash
	size int64
}

func newSummer() *summer { return &summer{hash: sha256.New()} }

func (s *summer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.size += int64(len(p))
	return s.hash.Write(p)
}

func (s *summer) checksum(name string) checksum {
	s.mu.Lock()
	defer s.mu.Unlock()
	return checksum{Name: name, Size: s.size, SHA256: hex.EncodeToString(s.hash.Sum(nil))}
}

const (
	pageFormat = 1
	// pageLength checksums move from the head, which is written at every interval, to a page.
	pageLength = 64
)

type page struct {
	Format    int        `json:"format"`
	Checksums []checksum `json:"checksums"`
}

// checksums are those of one series. Objects of release 191a323 have none, and neither has the
// last object of a leader that was killed.
type checksums struct {
	byName map[string]checksum
	recent []checksum // in no page yet
}

// readChecksums returns the checksums of a chain in a series.
func readChecksums(ctx context.Context, store Store, names []string, s *series, chain []object) (*checksums, error) {
	c := &checksums{byName: map[string]checksum{}}
	var pages []string
	if len(chain) > 0 {
		pages = pagesFrom(names, chain[0])
	}
	early := readAhead(ctx, store, pages)
	defer early.close()
	for _, name := range pages {
		var p page
		if err := readJSON(ctx, early, name, &p); errors.Is(err, objectstore.ErrUnavailable) {
			return nil, err
		} else if err == nil && p.Format == pageFormat {
			c.add(p.Checksums...)
		}
	}
	c.recent = nil
	if s.head != nil {
		c.add(s.head.Checksums...)
	}
	return c, nil
}

// pagesFrom returns the pages that can have the checksum of an object, or of later ones.
func pagesFrom(names []string, o object) (pages []string) {
	prefix, first := o.cluster+pagePrefix, pageName(o.cluster, o.last)
	for _, name := range names {
		if strings.HasPrefix(name, prefix) && name >= first {
			pages = append(pages, name)
		}
	}
	return pages
}

func (c *checksums) add(sums ...checksum) {
	for _, sum := range sums {
		c.byName[sum.Name] = sum
	}
	c.recent = append(c.recent, sums...)
}

func (c *checksums) keepOnly(chain []object) {
	kept := map[string]checksum{}
	for _, o := range chain {
		if sum, known := c.byName[o.name]; known {
			kept[o.name] = sum
		}
	}
	c.byName = kept
}

// allFor reports whether every object is known to have the recipient with a fingerprint.
func (c *checksums) allFor(chain []object, recipient string) bool {
	return !slices.ContainsFunc(chain, func(o object) bool {
		return o.encrypted() != (recipient != "") || c.byName[o.name].Recipient != recipient
	})
}

// writePage writes a page if one is full. No object in it goes beyond the entry last.
func (c *checksums) writePage(ctx context.Context, store Store, series string, last uint64) error {
	if len(c.recent) < pageLength {
		return nil
	}
	if err := writeJSON(ctx, store, pageName(series, last), page{pageFormat, c.recent}); err != nil {
		return err
	}
	c.recent = nil
	return nil
}
