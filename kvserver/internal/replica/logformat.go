package replica

import (
	"fmt"

	"muster/kvserver/hint"
	"muster/kvserver/internal/replica/internal/raftlog"
)

// convertLog makes the data directory agree with Config.CompressLog, before the log is opened. The
// identity has compressedFormat whenever the log can have a compressed entry, so that earlier releases
// refuse the directory before they vote or pass such an entry on.
func (l *local) convertLog(dir string, had uint64) error {
	switch {
	case l.config.CompressLog == (l.identity.Format == compressedFormat):
		return nil
	case l.config.CompressLog:
		l.identity.Format = compressedFormat
	default:
		l.logger.Info("rewriting the raft log without compression")
		if err := raftlog.Decompress(l.ctx, dir, l.config.files, had, hashicorpLogger("log", l.logger)); err != nil {
			return hint.Add(fmt.Errorf("rewrite the raft log without compression: %w", err), "pass --compress-raft-log to keep the log as it is")
		}
		l.identity.Format = identityFormat
	}
	return l.identity.save(l.config.disk, l.config.Dir)
}
