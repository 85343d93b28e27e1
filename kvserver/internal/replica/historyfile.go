package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"muster/kvserver/disk"
	"muster/kvserver/report/lineage"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// The store reaches the disk only every few megabytes, and raft's log does not say which
// entries are committed. After a restart a member would therefore let a leader that was set
// back overwrite acknowledged writes. The history file has the lineage of a moment ago. It is
// not synced while the member runs; a file that is old, torn or missing only knows less.
const (
	historyFile = "history"
	// historyBytes is the size of the file: length and CRC-32C of the lineage in 4 bytes each, the
	// lineage, and zeros. It never grows, so it can be written on a full disk.
	historyBytes    = 4096
	historyInterval = 20 * time.Millisecond
)

// readHistory returns an empty lineage if the file cannot be used.
func readHistory(files vfs.FS, dir string) lineage.Lineage {
	block, err := disk.ReadFile(files, filepath.Join(dir, historyFile))
	if err != nil || len(block) != historyBytes {
		return lineage.Lineage{}
	}
	encoded := block[8:min(8+uint64(binary.BigEndian.Uint32(block)), historyBytes)]
	if crc32.Checksum(encoded, castagnoli) != binary.BigEndian.Uint32(block[4:]) {
		return lineage.Lineage{}
	}
	known, _ := lineage.Decode(encoded)
	return known
}

// historyKeeper keeps the history file of a running member.
type historyKeeper struct{ *local }

// catchUp applies the entries that were applied before the member stopped.
func (k historyKeeper) catchUp() error {
	known := readHistory(k.config.disk, k.config.Dir)
	tip := known.Tip()
	applied, _ := k.machine.Applied()
	if _, differ := lineage.Compare(known, k.machine.Lineage()); differ || applied == 0 || tip.Last <= applied {
		return nil
	}
	index, term := k.snapshots.Position()
	if err := k.log.Fit(index, term); err != nil {
		return err
	}
	var entry raft.Log
	if k.log.GetLog(tip.Last, &entry) != nil || entry.Term != tip.Number {
		return nil //nolint:nilerr // a copy of a running member can have a file that is newer than its log
	}
	return replay(k.ctx, k.log, k.machine, index, tip.Last)
}

// run writes the file after entries were applied, until the member stops. The disk's watch ends
// the member after a failed write.
func (k historyKeeper) run(ctx context.Context) {
	if err := k.keep(ctx); err != nil {
		k.logger.Warn("cannot write the history file", "error", err)
	}
}

func (k historyKeeper) keep(ctx context.Context) (err error) {
	path := filepath.Join(k.config.Dir, historyFile)
	file, err := k.config.disk.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	block := make([]byte, historyBytes)
	for running := true; ; running = ctx.Err() == nil {
		now := k.machine.Lineage()
		encoded := now.Encode()
		binary.BigEndian.PutUint32(block, uint32(len(encoded)))
		binary.BigEndian.PutUint32(block[4:], crc32.Checksum(encoded, castagnoli))
		copy(block[8:], encoded)
		if _, err := file.WriteAt(block, 0); err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
		if !running {
			return file.Sync()
		}
		// The pause comes first, so that the first write after a quiet time is recorded at once.
		if tick(ctx, historyInterval) {
			_ = k.progress.wait(ctx, now.Tip().Last+1) // it fails at a stop
		}
	}
}
