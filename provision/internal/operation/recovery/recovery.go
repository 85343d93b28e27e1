// Package recovery finds the most complete copy of the data of a cluster that has lost its
// quorum for good, and saves it as a snapshot.
package recovery

import (
	"context"
	"errors"

	"muster/pki"
	"muster/provision/archive"
	"muster/provision/base/reading"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/membership"
)

// Copy is the data that a host has.
type Copy = datasource.Copy

// Choice is what is there to rebuild a cluster from.
type Choice struct {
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
func (f *Choice) isOther(c Copy) bool { return c.Differs || c.Cluster != f.Copies[0].Cluster }

// Recovery holds the steps that save the most complete copy.
type Recovery struct {
	*engine.Run
	pki      *pki.Store
	members  *membership.Cluster
	copy     *converge.Copy
	risks    *converge.Risks
	observer *converge.Observer
	ledger   *converge.Ledger
	servers  *converge.Servers
	checks   *converge.Checks

	// From is the host whose copy is used; empty for the most complete one.
	From string
	// ChangesServer says that the cluster may have its quorum, and only gets another server. No write may be lost then.
	ChangesServer bool
	// File is the snapshot on the workstation or as HOST:PATH, Bump by how much a run that was interrupted has
	// raised its revision. Resumed reports that there was such a run.
	File    string
	Bump    int64
	Resumed bool
	// Other is the snapshot of a history that was not chosen; empty for none.
	Other string
	// Past is what the members and their copies have told.
	Past restore.Past

	tools  datasource.Reader
	quorum error // the refusal that stands unless the histories differ
	ask    func(Choice) (bool, error)
	chosen *Choice
	seen   *collector.Result
	// inMemory reports that the chosen copy exists only in its running member.
	inMemory bool
	// fromMember reports that the data on the disks cannot be read after the stop, so a running member must send it.
	fromMember bool
	blocked    bool // Stop may have blocked writes
	refused    bool // it could not, and the operator has not accepted that
}

func newRecovery(s *converge.State) *Recovery {
	return &Recovery{
		Run: s.Run, pki: s.PKI, members: s.Members, copy: s.Copy, risks: s.Risks, observer: s.Observer, ledger: s.Ledger,
		servers: s.Servers, checks: s.Checks,
	}
}

// RefuseQuorum reads the evidence, and refuses a cluster that still serves all of its writes. If a
// host was named, Choose does it: that host may have a history which the others have lost.
func (r *Recovery) RefuseQuorum(ctx context.Context) error {
	r.seen = r.observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, Compare: r.From != "", Tools: &r.tools})
	r.observer.Findings = r.seen.Findings
	if err := r.checks.CheckHosts(r.seen); err != nil {
		return err
	}
	if f, found := r.observer.Findings.With(diagnosis.RestoredByHand).First(); found {
		if r.byHand() {
			return nil
		}
		return engine.Local(hint.Add(errors.New(f.Where+": "+f.What), f.Remedy))
	}
	_, rebuilds := r.observer.Findings.Rebuild()
	if r.From != "" && (rebuilds || len(r.observer.Findings.With(diagnosis.DataDiffers)) > 0) {
		return nil
	}
	if err := diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Salvage}, r.seen.Evidence); err != nil {
		r.quorum = engine.Local(err)
	}
	if r.From != "" {
		return nil
	}
	return r.quorum
}

// Inspect reports why the data of a host cannot be used.
func (r *Recovery) Inspect(ctx context.Context, h *engine.Host) error {
	if r.seen == nil {
		return nil // Choose reads the evidence
	}
	seen := r.seen.Of(h.Name)
	switch data := seen.Data.OrZero(); {
	case seen.Serves():
	case data.Unusable != "":
		h.Warn(data.Unusable)
	case data.Found != nil && data.Found.Problem != "":
		h.Warn("the data cannot be used: " + data.Found.Problem)
	case data.Found == nil && h.Facts.Data == actual.DataFilled: // a copy that was not read may be the best one
		found, err := r.tools.Inspect(ctx, r.observer.Sources(), h)
		seen.Data = reading.Of(diagnosis.Data{Found: found}, err)
		return err
	}
	return nil
}
