// Package recovery finds the most complete copy of the data of a cluster that has lost its
// quorum for good, and saves it as a snapshot on the workstation.
package recovery

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"muster/provision/archive"
	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/copies"
	"muster/provision/internal/diagnosis"
	"muster/provision/restore"
	"muster/provision/service"
)

// Copy is the data that a host has.
type Copy copies.Copy

func byCompleteness(a, b Copy) int { return copies.ByCompleteness(copies.Copy(a), copies.Copy(b)) }

// Find is what is there to rebuild a cluster from.
type Find struct {
	Cluster string `json:"cluster"`
	// Copies are in the order of their completeness. The first one is used.
	Copies []Copy `json:"copies"`
	// Without are the hosts that have no data, or none that can be read.
	Without []string `json:"without"`
	// Complete reports whether the copy has every acknowledged write. That rests on the disks
	// having kept what was written: one that was set back is found only if something is left
	// that knows more.
	Complete bool `json:"complete"`
	// Doubts are the signs that the cluster had writes which the copy lacks.
	Doubts []string `json:"doubts,omitempty"`
	// Backup is the part of the continuous backup that goes further than the copy; nil for none.
	Backup *archive.Span `json:"backup,omitempty"`
	restore.Moves
}

// isOther reports whether a copy is of another history than the one that is used.
func (f *Find) isOther(c Copy) bool { return c.Differs || c.Cluster != f.Copies[0].Cluster }

// Recovery holds the steps that save the most complete copy.
type Recovery struct {
	*converge.State
	// From is the host whose copy is used; empty for the most complete one.
	From string
	// File is the snapshot on the workstation, Bump by how much a run that was interrupted has
	// raised its revision. Resumed reports that there was such a run.
	File    string
	Bump    int64
	Resumed bool
	// Other is the snapshot of a history that was not chosen; empty for none.
	Other string
	// Past is what the members and their copies have told.
	Past restore.Past

	tools  copies.Reader
	quorum error // the refusal that stands unless the histories differ
	ask    func(Find) (bool, error)
	chosen *Find
	spans  []archive.Span // of the continuous backup

	mu     sync.Mutex
	copies []Copy
}

// RefuseQuorum refuses a cluster that still serves requests. If a host was named, Choose does it:
// that host may have a history which the others have lost.
func (r *Recovery) RefuseQuorum(ctx context.Context) error {
	if r.From != "" && len(r.Findings.With(diagnosis.HistoryDiffers, diagnosis.SetBack, diagnosis.DataDiffers)) > 0 {
		return nil // the cluster serves, but not all of its writes
	}
	const patience = 3 * time.Second
	r.quorum = r.On(r.Hosts, func(h *engine.Host) error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		if !h.Facts.Unit.Running() || !(service.Readiness{}).Within(ctx, h) {
			return nil
		}
		return hint.Add(fmt.Errorf("%s serves requests, so the cluster has a quorum", h.Name),
			"run muster replace HOST for a lost member, or muster restore FILE to return to a backup")
	})
	if r.From != "" {
		return nil
	}
	return r.quorum
}

// Inspect determines how complete the data of a host is.
func (r *Recovery) Inspect(ctx context.Context, h *engine.Host) error {
	found, err := r.tools.Inspect(ctx, r.State, h)
	if found != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.copies = append(r.copies, Copy(*found))
	}
	return err
}

// Choose puts the copies in order and asks whether to use the first one.
func (r *Recovery) Choose(ask func(Find) (bool, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		find, err := r.find(ctx)
		if r.quorum != nil && (find == nil || !slices.ContainsFunc(find.Copies, find.isOther)) {
			return r.quorum
		}
		if err != nil {
			return err
		}
		for _, h := range r.Hosts {
			if !slices.ContainsFunc(find.Copies, func(c Copy) bool { return c.Host == h.Name }) {
				find.Without = append(find.Without, h.Name)
			}
		}
		var found []copies.Copy
		for _, c := range r.copies {
			found = append(found, copies.Copy(c))
		}
		r.Past.Learn(ctx, r.State, found)
		find.Moves = r.Past.Moves(r.Hosts)
		if err := r.doubt(ctx, find); err != nil {
			return err
		}
		r.chosen, r.ask = find, ask
		ok, err := ask(*find)
		if err != nil {
			return engine.Local(err)
		}
		if !ok {
			return engine.ErrDeclined
		}
		return nil
	}
}
