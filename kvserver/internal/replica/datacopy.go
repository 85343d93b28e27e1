package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"muster/kvserver/internal/replica/internal/raftlog"
)

// unchanging are the suffixes of files that are never written again. The copy links to
// them, so that it needs little space.
var unchanging = []string{".sst", ".blob"}

func copyParts(ctx context.Context, dir, to string, parts []string) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	for _, part := range parts {
		from, err := filepath.EvalSymlinks(filepath.Join(dir, part))
		if err == nil {
			err = copyTree(ctx, from, filepath.Join(to, part))
		}
		if err == nil && part == "log" {
			err = copySegments(ctx, from, filepath.Join(to, part))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

const segmentSuffix = ".wal"

// copySegments follows the copy of their list. The log can be much larger than the store, so sealed
// segments are only linked, also from another disk.
func copySegments(ctx context.Context, from, to string) error {
	sealed, err := raftlog.SealedFiles(to)
	if err != nil {
		return fmt.Errorf("read the list of raft log segments: %w", err)
	}
	if from, err = filepath.Abs(from); err != nil {
		return err
	}
	entries, err := os.ReadDir(from)
	for _, entry := range entries {
		source, target := filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name())
		switch {
		case err != nil:
			return err
		case filepath.Ext(source) != segmentSuffix:
		case !slices.Contains(sealed, entry.Name()):
			err = copyFile(ctx, source, target)
		case os.Link(source, target) != nil:
			err = os.Symlink(source, target)
		}
	}
	return err
}

// copyTree leaves out the segments of the log.
func copyTree(ctx context.Context, from, to string) error {
	return filepath.WalkDir(from, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		relative, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		target := filepath.Join(to, relative)
		switch {
		case entry.IsDir():
			return os.MkdirAll(target, 0o700)
		case !entry.Type().IsRegular(), filepath.Ext(path) == segmentSuffix:
			return nil
		case slices.Contains(unchanging, filepath.Ext(path)) && os.Link(path, target) == nil:
			return nil
		}
		return copyFile(ctx, path, target)
	})
}

func copyFile(ctx context.Context, from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(copySparse(ctx, target, source), target.Close())
}

// copySparse leaves holes for zeros. The files of the log are allocated in advance, and the disk of a
// member that needs a rescue is often almost full.
func copySparse(ctx context.Context, target *os.File, source io.Reader) error {
	const blockBytes = 256 << 10
	block, zeros := make([]byte, blockBytes), make([]byte, blockBytes)
	for size := int64(0); ctx.Err() == nil; {
		n, err := source.Read(block)
		if errors.Is(err, io.EOF) {
			return target.Truncate(size)
		}
		if err == nil && !bytes.Equal(block[:n], zeros[:n]) {
			_, err = target.WriteAt(block[:n], size)
		}
		if err != nil {
			return err
		}
		size += int64(n)
	}
	return ctx.Err()
}
