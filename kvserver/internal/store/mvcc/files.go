package mvcc

import (
	"cmp"
	"errors"
	"log/slog"
	"runtime"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/internal/base/budget"
)

// files is the state that Pebble's callbacks share with the store.
type files struct {
	tables tables
	blobs  blobs
	damage damage
	check  rewriteCheck
}

func newFiles(dir string, opts Options) *files {
	f := &files{damage: damage{dir, opts.OnFatal}}
	f.blobs.loading = opts.Loading
	f.check.fs, f.check.damage, f.check.stuck = cmp.Or(opts.FS, vfs.Default), &f.damage, make(chan struct{})
	return f
}

// createUnnamed returns a file that is gone when it is closed, if the disk has so many bytes free. It bypasses
// the owner's file system, which stops the member after a failed write.
func (f *files) createUnnamed(free uint64) (vfs.File, error) {
	fs := vfs.Root(f.check.fs)
	if usage, err := fs.GetDiskUsage(f.damage.dir); err != nil || usage.AvailBytes < free {
		return nil, errors.Join(errors.New("too little disk space is known to be free"), err)
	}
	path := fs.PathJoin(f.damage.dir, "unnamed")
	file, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	if err := fs.Remove(path); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// close closes Pebble, unless that would never end.
func (f *files) close(db *pebble.DB) error {
	closed := make(chan error, 1)
	go func() { closed <- db.Close() }()
	select {
	case err := <-closed:
		return err
	case <-f.check.stuck:
		return ErrDamaged
	}
}

func pebbleOptions(opts Options, cache *pebble.Cache, files *files) *pebble.Options {
	log := newPebbleLogger(opts.Logger, opts.OnFatal)
	o := &pebble.Options{
		Comparer:         newComparer(),
		FS:               newPrefetching(cmp.Or(opts.FS, vfs.Default), budget.Memory()),
		Cache:            cache,
		MemTableSize:     opts.MemTableBytes,
		MaxOpenFiles:     openFilesFor(budget.OpenFiles()),
		DisableWAL:       true,
		ReadOnly:         opts.ReadOnly,
		ErrorIfNotExists: opts.MustExist || opts.ReadOnly,
		// Earlier releases ask for an older format, but their Pebble opens this one.
		FormatMajorVersion: pebble.FormatValueSeparation,
		Logger:             log,
		EventListener:      newPebbleListener(log, files),
	}
	stalls := &stallWatch{total: cmp.Or(opts.Stalls, &Stalls{}), log: log.log}
	if opts.Loading { // a load always writes as fast as the disk allows
		stalls.log = slog.New(slog.DiscardHandler)
	}
	o.EventListener.WriteStallBegin = func(info pebble.WriteStallBeginInfo) { stalls.begin(info.Reason) }
	o.EventListener.WriteStallEnd = stalls.end
	// Keys that are written again and again are in every new table. More tables are merged at once than by
	// default, and neither because of their deletions (see Reclaim) nor because they are read: that would
	// merge the whole store after every flush. A read looks into each table that is not merged yet.
	o.L0CompactionThreshold, o.L0StopWritesThreshold = 8, 32
	o.CompactionConcurrencyRange = func() (int, int) { return 1, mergesFor(runtime.GOMAXPROCS(0)) }
	// Each file costs a sync, so a flush is not split.
	o.TargetFileSizes[0] = int64(opts.MemTableBytes)
	o.TargetFileSizes[1] = 4 << 20
	o.Experimental.TombstoneDenseCompactionThreshold = -1
	o.Experimental.ReadSamplingMultiplier = -1
	o.Experimental.SpanPolicyFunc = files.tables.policy
	o.Experimental.ValueSeparationPolicy = files.blobs.policy
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		o.Levels[i].Compression = func() *sstable.CompressionProfile { return sstable.FastestCompression }
		// Merges and scans have a cost for each block, and Pebble's 4 KiB hold few versions.
		o.Levels[i].BlockSize = 16 << 10
	}
	// A flush writes the blob files, and the read of one value decompresses its whole block.
	o.Levels[0].BlockSize = 4 << 10
	if opts.Loading {
		o.Levels[0].Compression = func() *sstable.CompressionProfile { return sstable.NoCompression }
	}
	return o
}
