package provision

import (
	"context"
	"time"

	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/operation/adoption"
	"muster/provision/inventory"
)

// AdoptOptions say how an etcd is taken over.
type AdoptOptions struct {
	// CAKey is the key of the old cluster's CA in PEM, when no host has it.
	CAKey []byte
	// Confirm is shown what will happen and says whether to go on; nil to go on.
	Confirm func(context.Context, adoption.Takeover) (bool, error)
	// Undo starts the old members of an interrupted run again instead.
	Undo bool
	// NewCA allows an adoption after which each client needs new certificates: that of an etcd without
	// TLS, without client certificates, or without the key of its CA.
	NewCA bool
	// DropV2 allows a move, in either direction, that leaves the data of the v2 API behind.
	DropV2 bool
	// RootPassword is that of etcd's user root, for old members that do not give muster's certificate that role.
	RootPassword string
}

func (how AdoptOptions) adoption() *adoption.Adoption {
	return &adoption.Adoption{CAKey: how.CAKey, NewCA: how.NewCA, DropV2: how.DropV2, Undoes: how.Undo, RootPassword: how.RootPassword}
}

// AdoptReport is the outcome of an Adopt that succeeded.
type AdoptReport struct {
	Changes int
	Elapsed time.Duration
	// Pause is for how long writes were refused; 0 when the members went on with
	// their data one after the other, or when an earlier run has begun it.
	Pause  time.Duration
	Status Status
	// Remaining are the problems that status still reports, with Options.AskKubernetes.
	Remaining []Finding
}

// Adopt takes over an etcd that a unit or a static pod runs on
// the hosts of the inventory. Its members go on, one at a time, with the data
// they have when the inventory names etcd as the server and their data directory
// as dataDir. Otherwise the data is moved by a snapshot, and writes are refused
// for as long as that takes. The cluster's CA stays if it can. Nothing is deleted, and what
// ran the old members is kept beside.
//
// It may be run again at any time: a run that failed or was killed is gone on
// with, and a cluster that was taken over is only verified.
func Adopt(ctx context.Context, cluster *inventory.Cluster, o Options, how AdoptOptions) (*AdoptReport, error) {
	begun := time.Now()
	o = o.withDefaults()
	s, err := begin("adopt", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	a := how.adoption()
	a.State = s
	defer shared.Tidy(ctx, s.Run, a.TidyTools)
	if err := adoption.Run(ctx, a, how.Confirm); err != nil {
		return nil, err
	}
	report := &AdoptReport{Changes: s.Changes(), Elapsed: time.Since(begun), Pause: a.Pause}
	if !how.Undo {
		report.Status = verified(ctx, s)
		report.Remaining = remaining(ctx, s, o)
	}
	return report, nil
}
