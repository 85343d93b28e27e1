package checkup

import (
	"context"
	"errors"
	"slices"

	"muster/provision/archive"
	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/internal/backupstore"
	"muster/provision/internal/copies"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/ledger"
	"muster/provision/preflight"
)

// needsSources reports whether the findings depend on the data directories or on the backup store.
func (c *checkup) needsSources() bool {
	_, rebuilds := c.Result.Findings.Rebuild()
	return rebuilds || len(c.Result.Findings.With(diagnosis.NotInstalled)) > 0 ||
		slices.ContainsFunc(c.Observation.Hosts, func(h diagnosis.Host) bool { return h.CloneOf != "" })
}

// readSources reads the slow evidence. The members that serve come last, so that a backup is not
// ahead of them only because it was read later.
func (c *checkup) readSources(ctx context.Context, tools *copies.Reader, remembered ledger.Entry) {
	rebuilding := tools != nil
	if !rebuilding {
		tools = &copies.Reader{Unlocked: true}
		defer tools.TidyAll(ctx, c.Run)
	}
	c.readStore(ctx, tools)
	if rebuilding || !c.Copy.Is {
		c.findOriginal(ctx, remembered)
	}
	if rebuilding && c.Original == nil {
		c.findWriter(ctx, tools)
	}
	if _, rebuilds := c.Result.Findings.Rebuild(); !rebuilds && !rebuilding {
		return
	}
	c.each(func(i int, h *engine.Host) {
		seen := &c.Observation.Hosts[i]
		if seen.Unreachable != "" || seen.Unprivileged || seen.Mismatch != nil || seen.Member.Serves && c.Operation != "recover" {
			return
		}
		var err error
		if seen.Data, err = tools.Inspect(ctx, c.State, h); errors.Is(err, copies.ErrUnreadable) {
			seen.DataError = err.Error()
		} else if err != nil {
			h.Warn("the data was not read: " + err.Error())
		}
	})
	c.each(func(i int, h *engine.Host) {
		if seen := &c.Observation.Hosts[i]; seen.Member.Serves {
			c.ask(ctx, h, seen, &c.Answers[i])
		}
	})
}

func (c *checkup) readStore(ctx context.Context, tools *copies.Reader) {
	if c.Backup == nil {
		return
	}
	spans, err := backupstore.Spans(ctx, c.State, tools)
	if err != nil {
		c.Backup.ReadError = err.Error()
		return
	}
	archive.MarkReplaced(spans, append(slices.Clone(c.Ledger.Replaced), c.Ledger.ClusterID))
	c.Backup.Spans = spans
}

// Spans returns what the continuous backup can restore, as far as it was read.
func (r *Result) Spans() []archive.Span {
	if r.Backup == nil {
		return nil
	}
	return r.Backup.Spans
}

// CheckHosts refuses to rebuild a cluster on hosts that belong to another one, or with an inventory
// that is older than the cluster.
func (r *Result) CheckHosts(s *converge.State) error {
	found, err := preflight.Examiner{Run: s.Run, Store: s.PKI}.Examine(s.Hosts, preflight.AsRoot(preflight.Mounted, preflight.OwnData, preflight.Record, preflight.StoreKeys))
	if err != nil {
		return err
	}
	if f, blocks := r.Findings.With(diagnosis.MembersDiffer).Blocking(); blocks {
		found.Add(f.Where, f.What, f.Remedy)
	}
	return found.OrNil()
}
