package provision

import (
	"context"
	"errors"

	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/operation/removal"
	"muster/provision/inventory"
)

// ErrDeclined is returned when the operator does not confirm a Reset.
var ErrDeclined = engine.ErrDeclined

// ResetOptions say what Reset removes.
type ResetOptions struct {
	// Data removes the members' data too.
	Data bool
	// Confirm is shown what will be removed, by host, and says whether to go
	// on. It is not called when there is nothing to remove. Nil to go on.
	Confirm func(removal map[string][]string) (bool, error)
	// Review, unless it is nil, is called in place of Confirm, and also learns what the removal means for the cluster.
	Review func(Outlook) (bool, error)
	// Saved, unless it is nil, gets the path of the snapshot that a Reset with Data saves first. That has every acknowledged
	// write. If it cannot be saved, the deletion is a harm for Options.Accept.
	Saved func(file string)
	// Kept, unless it is nil, is called at the end for each copy of the data that stays although Data is set.
	Kept func(KeptData)
	// Elsewhere, unless it is nil, is called at the end of a Reset if the cluster has members that the inventory lacks.
	Elsewhere func()
}

// KeptData is a copy of the data that muster does not delete, such as the scheduled snapshots of a host.
type KeptData = hostdata.Kept

// Outlook is what the removal of hosts means for their cluster.
type Outlook = hostdata.Outlook

// Reset removes from the hosts what Apply has installed. Without Data the
// members' data stays, and Apply with the same inventory and certificates
// brings the cluster back. The certificates on the workstation stay in any
// case. It returns how many changes were made.
func Reset(ctx context.Context, cluster *inventory.Cluster, o Options, reset ResetOptions) (changes int, err error) {
	o = o.withDefaults()
	s, err := begin("reset", cluster, o)
	if err != nil {
		return 0, err
	}
	defer finish(s, o)
	if ca, client, err := s.PKI.OpenClient(); err == nil { // else no member can be asked
		s.Members.CA, s.Members.Client = ca, client
	}
	if len(cluster.Resources()) > 0 && len(cluster.Siblings()) == 0 {
		s.APIServers = nil // they need their certificates for the main store
	}
	return runRemoval(ctx, s.Run, removal.ResetSteps(s, removal.Options(reset)))
}

// Remove takes one host out of a running cluster: it transfers the leadership, removes the member
// and then removes from the host what Apply has installed. The other members keep the quorum, or
// nothing is changed. The host is to be removed from the inventory afterwards. It returns how many
// changes were made.
func Remove(ctx context.Context, cluster *inventory.Cluster, o Options, host string, reset ResetOptions) (changes int, err error) {
	if _, err := Select(cluster, []string{host}); err != nil {
		return 0, err
	}
	o = o.withDefaults()
	s, err := begin("remove", cluster, o)
	if err != nil {
		return 0, err
	}
	defer finish(s, o)
	ca, client, err := s.PKI.OpenClient()
	if err != nil {
		return 0, err
	}
	s.Members.CA, s.Members.Client, s.Replaces = ca, client, []string{host}
	return runRemoval(ctx, s.Run, removal.RemoveSteps(s, removal.Options(reset), host))
}

func runRemoval(ctx context.Context, r *engine.Run, steps []engine.Step) (changes int, err error) {
	if err = r.Do(ctx, steps...); errors.Is(err, ErrDeclined) {
		return 0, ErrDeclined
	}
	return r.Changes(), shared.WithJournals(ctx, r, err)
}
