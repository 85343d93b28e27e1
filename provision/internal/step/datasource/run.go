package datasource

import (
	"muster/provision/internal/engine"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
)

// Run is what the functions of this package need of an operation.
type Run struct {
	*engine.Run
	Programs install.Programs
	Members  *membership.Cluster
	Roster   membership.Roster
	// Spared says that the backup location of the inventory belongs to the original of this cluster.
	Spared bool
}
