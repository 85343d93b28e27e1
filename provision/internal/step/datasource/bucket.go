package datasource

import (
	"context"
	"errors"
	"path"

	"muster/provision/archive"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
)

// unlistedError is that of a listing, as opposed to a fault of what the listing shows.
type unlistedError struct{ error }

func (e unlistedError) Unwrap() error { return e.error }

// Unlisted marks the error of a listing, after which a host may try. It keeps nil.
func Unlisted(err error) error {
	if err == nil {
		return nil
	}
	return unlistedError{err}
}

// HostsMayRead reports whether the workstation has failed to list the bucket of the inventory. That may be in the network of the
// hosts, or admit only their role. An age identity never leaves the workstation.
func HostsMayRead(cluster *inventory.Cluster, place archive.Place, err error) bool {
	return errors.As(err, new(unlistedError)) && place == BackupPlace(cluster) && !path.IsAbs(place.URL)
}

// ThroughHost calls do with a reader of that bucket on one host. If the host cannot list it either, it returns cause.
func ThroughHost(ctx context.Context, s *Run, tools *Reader, cause error, do func(archive.Reader) error) error {
	usable := s.Only(func(h *engine.Host) bool {
		isForeign := h.Facts.Record.Cluster != "" && h.Facts.Record.Cluster != s.Cluster.Name // it must not get the keys
		return h.Remote != nil && h.Remote.Privilege().Problem == "" && h.Facts.Kernel != "" && !isForeign
	})
	if len(usable) == 0 {
		return cause
	}
	program, err := tools.Program(ctx, s, usable[0])
	if err != nil {
		s.Log.Debug("a host cannot read the bucket", "error", err)
		return cause
	}
	err = do(archive.Reader{Program: program, Place: archive.Place{URL: s.Cluster.Backup.To}, Host: host{usable[0], s.Cluster.Backup}})
	if errors.As(err, new(unlistedError)) {
		s.Log.Debug("a host cannot read the bucket", "error", err)
		return cause
	}
	return err
}
