// Package shared has the steps and the checks that several operations share.
package shared

import (
	"context"

	"muster/provision/archive"
)

// Guards is what CheckReleases and ForeseeRetention need of the options of an operation.
type Guards struct {
	// AllowDowngrade is as in provision.Options.
	AllowDowngrade bool
	// WithBackup calls do with a reader of the backup location of the inventory.
	WithBackup func(ctx context.Context, do func(archive.Reader) error) error
}
