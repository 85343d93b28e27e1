package mvcc

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"

	"muster/kvserver/disk"
)

// pebbleLogger hands Pebble's messages to slog.
type pebbleLogger struct {
	log     *slog.Logger
	onFatal func(error) // may be nil
}

var _ pebble.Logger = pebbleLogger{}

func newPebbleLogger(log *slog.Logger, onFatal func(error)) pebbleLogger {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return pebbleLogger{log: log, onFatal: onFatal}
}

func (l pebbleLogger) Infof(format string, args ...any) {
	l.log.Debug("store: " + fmt.Sprintf(format, args...))
}

func (l pebbleLogger) Errorf(format string, args ...any) {
	l.log.Error("store: " + fmt.Sprintf(format, args...))
}

// newPebbleListener stops the member when Pebble finds a damaged file. Pebble itself
// would continue, and find the damage again at every read and every compaction.
func newPebbleListener(log pebbleLogger, files *files) *pebble.EventListener {
	listener := &pebble.EventListener{
		BackgroundError: func(err error) {
			if pebble.IsCorruptionError(err) {
				err = files.damage.report(err)
			}
			log.Errorf("background error: %s", err)
		},
		BlobFileRewriteBegin: files.check.begin,
		BlobFileCreated:      files.check.created,
		BlobFileRewriteEnd:   func(pebble.BlobFileRewriteInfo) { files.blobs.rewrites.Add(1) },
	}
	if log.onFatal != nil {
		listener.DataCorruption = func(found pebble.DataCorruptionInfo) {
			log.onFatal(disk.Damaged(found.Path, found.Details))
		}
	}
	return listener
}

// errFatal is a failure after which Pebble cannot continue, for example a failed
// sync of its manifest.
var errFatal = errors.New("the database failed")

// Fatalf must not return, and nothing may be acknowledged after it. With
// Options.OnFatal the owner stops the process in an orderly way while the caller
// blocks here forever. Without it, Fatalf panics so that the failure cannot be
// missed.
func (l pebbleLogger) Fatalf(format string, args ...any) {
	err := fmt.Errorf("%w: %s", errFatal, fmt.Sprintf(format, args...))
	if l.onFatal == nil {
		panic(err)
	}
	l.onFatal(err)
	select {}
}
