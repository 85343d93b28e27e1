// Package restore creates a cluster again from a snapshot.
package restore

import (
	"context"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
)

// Restore creates a cluster again from a snapshot, with a new
// cluster ID, on all hosts. What each host has done is recorded there, so that
// a run that was killed can be repeated at any point: data that came from this
// snapshot is used, any other data is moved aside first. Nothing is
// deleted.
//
// Each of its parts keeps its own state, and reaches only the parts that New gives it. Those stand above
// it here. An adoption takes single steps of the exported ones.
type Restore struct {
	*engine.Run
	state *converge.State // only for the lists of steps

	Snapshot     *Snapshot
	plan         *restorePlan
	evidence     *evidence
	copyChoice   *copyChoice
	replaced     *replaced
	downtime     *downtime
	rollback     *rollback
	authority    *authority
	validation   *validation
	confirmation *confirmation
	Transfer     *Transfer
	Loader       *Loader
	resumer      *resumer
	Builder      *Builder
	Switch       *Switch
}

// Request says who restores, and what the operator allows.
type Request struct {
	// Adopts says that the snapshot is of an etcd that is taken over.
	Adopts bool
	// Recovers says that the snapshot is the present state, salvaged from a member.
	Recovers bool
	// ChangesServer says that apply makes such a restore.
	ChangesServer bool
	// MakesCopy says that the original goes on. AskCopy, unless it is nil, is asked if that is unknown.
	MakesCopy bool
	AskCopy   func(cause string) (isCopy bool, err error)
	// CAKeyLost allows a new CA if certificates are needed and the key of the present one is missing.
	CAKeyLost bool
	// Before is the snapshot of a timeline that a recovery gives up; empty for none.
	Before string
	// Past is what a recovery has found out about the clusters that it replaces.
	Past Past
}

// New connects the parts of a restore. The snapshot may be read later.
func New(s *converge.State, source *Snapshot, want Request) *Restore {
	r := &Restore{Run: s.Run, state: s, Snapshot: source}
	past, tools := &want.Past, &datasource.Reader{}
	r.plan = &restorePlan{
		Run: s.Run, past: past, snapshot: r.Snapshot, adopts: want.Adopts, recovers: want.Recovers,
		changesServer: want.ChangesServer,
	}
	r.evidence = &evidence{Run: s.Run, copy: s.Copy, risks: s.Risks, observer: s.Observer, tools: tools, snapshot: r.Snapshot}
	r.copyChoice = &copyChoice{
		Run: s.Run, copy: s.Copy, risks: s.Risks, snapshot: r.Snapshot, plan: r.plan, evidence: r.evidence,
		makesCopy: want.MakesCopy, askCopy: want.AskCopy,
	}
	r.replaced = &replaced{
		Run: s.Run, copy: s.Copy, observer: s.Observer, ledger: s.Ledger, past: past, tools: tools, snapshot: r.Snapshot,
		plan: r.plan, evidence: r.evidence, copyChoice: r.copyChoice,
	}
	r.downtime = &downtime{Run: s.Run, members: s.Members, plan: r.plan, replaced: r.replaced}
	r.rollback = &rollback{
		Run: s.Run, members: s.Members, copy: s.Copy, risks: s.Risks, observer: s.Observer, ledger: s.Ledger, past: past,
		tools: tools, snapshot: r.Snapshot, plan: r.plan, evidence: r.evidence, replaced: r.replaced, downtime: r.downtime,
		before: want.Before,
	}
	r.authority = &authority{
		Run: s.Run, pki: s.PKI, copy: s.Copy, certificates: s.Certificates, installer: s.Installer, keyLost: want.CAKeyLost,
	}
	r.validation = &validation{
		Run: s.Run, pki: s.PKI, programs: s.Programs, members: s.Members, observer: s.Observer, servers: s.Servers,
		checks: s.Checks, tools: tools, snapshot: r.Snapshot, plan: r.plan, evidence: r.evidence,
	}
	r.confirmation = &confirmation{
		Run: s.Run, copy: s.Copy, risks: s.Risks, snapshot: r.Snapshot, plan: r.plan, evidence: r.evidence, replaced: r.replaced,
		rollback: r.rollback,
	}
	r.Transfer = &Transfer{Run: s.Run, snapshot: r.Snapshot, plan: r.plan}
	r.Loader = &Loader{
		Run: s.Run, members: s.Members, observer: s.Observer, tools: tools, snapshot: r.Snapshot, plan: r.plan,
		transfer: r.Transfer,
	}
	r.resumer = &resumer{
		Run: s.Run, desired: s.Desired, observer: s.Observer, snapshot: r.Snapshot, plan: r.plan, loader: r.Loader,
		rollback: r.rollback, authority: r.authority,
	}
	r.Builder = &Builder{Run: s.Run, observer: s.Observer, tools: tools, snapshot: r.Snapshot, plan: r.plan, transfer: r.Transfer}
	r.Switch = &Switch{
		Run: s.Run, members: s.Members, tools: tools, snapshot: r.Snapshot, plan: r.plan, replaced: r.replaced,
		downtime: r.downtime, rollback: r.rollback, authority: r.authority, builder: r.Builder,
	}
	return r
}

// CheckCAKey fails if the restore would ask for --new-ca. It changes nothing, so it can come before a recovery stops the members.
func (s *Restore) CheckCAKey(ctx context.Context) error { return s.authority.checkCAKey(ctx) }
