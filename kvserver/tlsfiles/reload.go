package tlsfiles

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// settle is how long after its last change a file is loaded again for every
// connection: the timestamps of a file system may not distinguish two changes that
// are this close.
const settle = time.Second

// reloaded is the parsed content of a group of files. It is loaded again when one of
// them changes.
type reloaded[T any] struct {
	what   string
	paths  []string
	parse  func(contents [][]byte) (T, error)
	logger *slog.Logger

	mu    sync.Mutex
	value T
	seen  []version // of the files that were read last
	fresh bool      // they had just changed then
	fault string    // of reading them; empty when they are good
}

// version identifies one state of a file. It contains the path, the link target and
// the identity of the file itself, so that symbolic links can be replaced.
type version struct {
	info fs.FileInfo
}

func (v version) same(w version) bool {
	return v.info != nil && w.info != nil && os.SameFile(v.info, w.info) && v.info.Size() == w.info.Size() && v.info.ModTime().Equal(w.info.ModTime())
}

func openReloaded[T any](what string, paths []string, parse func([][]byte) (T, error), logger *slog.Logger) (*reloaded[T], error) {
	r := &reloaded[T]{what: what, paths: paths, parse: parse, logger: logger}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r, r.read(r.versions())
}

// get returns the current content of the files, or the last good one.
func (r *reloaded[T]) get() T {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.versions()
	if !r.fresh && slices.EqualFunc(now, r.seen, version.same) {
		return r.value
	}
	before := r.fault
	r.fault = ""
	if err := r.read(now); err != nil {
		if r.fault = err.Error(); r.fault != before {
			r.logger.Error("cannot reload a certificate, CA or revocation list; the loaded version stays in use", "error", err)
		}
	} else if before != "" {
		r.logger.Info("reloaded " + r.what)
	}
	return r.value
}

func (r *reloaded[T]) versions() []version {
	all := make([]version, len(r.paths))
	for i, path := range r.paths {
		all[i].info, _ = os.Stat(path) // reading it will tell
	}
	return all
}

func (r *reloaded[T]) read(now []version) error {
	r.seen, r.fresh = now, slices.ContainsFunc(now, func(v version) bool {
		return v.info == nil || time.Since(v.info.ModTime()) < settle
	})
	contents := make([][]byte, len(r.paths))
	for i, path := range r.paths {
		var err error
		if contents[i], err = os.ReadFile(path); err != nil {
			return fmt.Errorf("read %s: %w", r.what, err)
		}
	}
	value, err := r.parse(contents)
	if err != nil {
		if strings.Contains(r.what, r.paths[0]) {
			return fmt.Errorf("read %s: %w", r.what, err)
		}
		return fmt.Errorf("read %s (%s): %w", r.what, strings.Join(r.paths, ", "), err)
	}
	r.value = value
	return nil
}
