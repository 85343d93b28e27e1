package apply

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
)

// checkBackupOwner keeps apply from directing a cluster to the backup of another one. A list of a bucket takes time, so it
// is read only if a unit that names the location changes. The replacement of a member never waits for that.
func checkBackupOwner(ctx context.Context, s *converge.State, seen *collector.Result) error {
	to := datasource.BackupPlace(s.Cluster).URL
	if to == "" || s.Copy.BackupBelongsToOriginal() || len(s.Replaces) > 0 || !slices.ContainsFunc(s.Hosts, changesBackupWriter) {
		return nil
	}
	spans := seen.Spans()
	if !seen.Store.Asked() {
		tools := &datasource.Reader{Unlocked: true}
		defer tools.TidyAll(ctx, s.Run)
		var err error
		if spans, err = datasource.Spans(ctx, s.Observer.Sources(), tools); err != nil { // the members check the location, too
			s.Log.Debug("cannot read whose backup the location has", "to", to, "error", err)
			return ctx.Err()
		}
	}
	return datasource.CheckOwner(s.Observer.Sources(), spans, "")
}

func changesBackupWriter(h *engine.Host) bool {
	files := h.Want.Files
	if h.Want.Backup != nil {
		files = slices.Concat(files, h.Want.Backup.Files)
	}
	for _, f := range files {
		writes := bytes.Contains(f.Content, []byte("--backup-to")) || bytes.Contains(f.Content, []byte(h.Want.Paths.Sender))
		if writes && h.Facts.Files[f.Path].SHA256 != fmt.Sprintf("%x", sha256.Sum256(f.Content)) {
			return true
		}
	}
	return false
}
