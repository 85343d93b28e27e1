package collector

import (
	"context"
	"slices"

	"muster/provision/archive"
	"muster/provision/internal/diagnosis"
)

// Tools read what needs the program musterd, on a host or on the workstation.
type Tools interface {
	// Spans lists the continuous backup, with its remains.
	Spans(ctx context.Context) ([]archive.Span, error)
	// Inspect reads the data directory of a host.
	Inspect(ctx context.Context, host string) (diagnosis.Data, error)
}

// needsSources reports whether the findings depend on the data directories or on the backups.
func (c *reader) needsSources(found diagnosis.Findings) bool {
	_, rebuilds := found.Rebuild()
	hasClone := slices.ContainsFunc(c.Hosts, func(h diagnosis.Host) bool { return h.Clone.Present() })
	return rebuilds || hasClone || len(found.With(diagnosis.NotInstalled)) > 0
}

// readSources reads the slow evidence. The members that serve come last, so that a backup is not
// ahead of them only because it was read later.
func (c *reader) readSources(ctx context.Context, found diagnosis.Findings) {
	c.readStore(ctx)
	if c.o.Rebuilding || !c.o.IsCopy {
		c.Original = readingOf(c.findOriginal(ctx))
	}
	if _, rebuilds := found.Rebuild(); !rebuilds && !c.o.Rebuilding {
		return
	}
	c.each(func(h *Host, to *diagnosis.Host) {
		if facts := to.Facts.OrZero(); h.Remote == nil || facts.Unprivileged || facts.Mismatch != nil {
			return
		}
		if to.Scheduled = ReadSnapshots(ctx, c.cluster, *h); !to.Serves() || c.o.Salvaging {
			to.Data = readingOf(c.o.Tools.Inspect(ctx, h.Name))
		}
	})
	c.each(func(h *Host, to *diagnosis.Host) {
		// A quorum may also have formed in the meantime.
		if to.Serves() || to.Facts.OrZero().Started && ReadMetrics(ctx, *h).OrZero().Values[diagnosis.HasLeaderMetric] == 1 {
			c.readMember(ctx, h, to)
		}
		if c.o.Rebuilding && to.Member.OrZero().OwnRoute && !to.Member.OrZero().View.Learner {
			to.Contents = readingOf(ask(ctx, through(h), c.client, h.Serving.ClientURL, contentsOf))
		}
	})
}

func (c *reader) readStore(ctx context.Context) {
	if c.Setup.BackupTo == "" {
		return
	}
	spans, err := c.o.Tools.Spans(ctx)
	if err == nil && len(spans) == 0 {
		err = absent("%s has no backup", c.Setup.BackupTo)
	}
	c.Store = readingOf(spans, err)
}
