package collector

import (
	"context"
	"slices"

	"muster/kvserver/report"
	"muster/provision/archive"
	"muster/provision/internal/diagnosis"
)

// Tools read what needs the program musterd, on a host or on the workstation.
type Tools interface {
	// Spans lists the continuous backup, with its remains.
	Spans(ctx context.Context) ([]archive.Span, error)
	// Inspect reads the data directory of a host.
	Inspect(ctx context.Context, host string) (Data, error)
}

// Data is what musterd has found in a data directory. It is zero for an empty one.
type Data struct {
	Found *report.Data `json:",omitzero"`
	// Unusable says why musterd cannot open it.
	Unusable string `json:",omitzero"`
}

// needsSources reports whether the findings depend on the data directories or on the backups.
func needsSources(seen *Result) bool {
	_, rebuilds := seen.Findings.Rebuild()
	return rebuilds || len(seen.Findings.With(diagnosis.NotInstalled)) > 0 ||
		slices.ContainsFunc(seen.Hosts, func(h diagnosis.Host) bool { return h.CloneOf != "" })
}

// readSources reads the slow evidence. The members that serve come last, so that a backup is not
// ahead of them only because it was read later.
func (c *reader) readSources(ctx context.Context, seen *Result) {
	c.readStore(ctx)
	if c.o.Rebuilding || !c.o.IsCopy {
		c.Original = readingOf(c.findOriginal(ctx))
	}
	if _, rebuilds := seen.Findings.Rebuild(); !rebuilds && !c.o.Rebuilding {
		return
	}
	c.each(func(h *Host, to *HostReadings) {
		if facts := to.Facts.Value; h.Remote == nil || facts.Unprivileged || facts.Mismatch != nil {
			return
		}
		if to.Scheduled = ReadSnapshots(ctx, c.cluster, *h); !to.serves() || c.o.Salvaging {
			to.Data = readingOf(c.o.Tools.Inspect(ctx, h.Name))
		}
	})
	c.each(func(h *Host, to *HostReadings) {
		// A quorum may also have formed in the meantime.
		if to.serves() || to.Facts.Value.Started && ReadMetrics(ctx, *h).Value.Values[hasLeader] == 1 {
			c.readMember(ctx, h, to)
		}
		if c.o.Rebuilding && to.Member.Value.OwnRoute && !to.Member.Value.View.Learner {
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
