// Package converge makes the hosts of a cluster what the inventory says. It surveys the hosts
// and the members, makes a plan, and carries out the changes of the plan and no others. State lists its parts.
package converge

import (
	"time"

	"muster/pki"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/service"
)

// State has the parts that all operations share. Each part keeps its own state, and reaches only the parts
// that connect gives it. Those stand above it here.
type State struct {
	*engine.Run
	PKI      *pki.Store
	Programs install.Programs
	Members  *membership.Cluster

	Copy         *Copy
	Risks        *Risks
	Desired      *Desired
	Observer     *Observer
	Ledger       *Ledger
	Omissions    *Omissions
	Approval     *Approval
	Kubernetes   *Kubernetes
	Baselines    *Baselines
	Certificates *Certificates
	Servers      *Servers
	Migration    *Migration
	Checks       *Checks
	Surveyor     *Surveyor
	Installer    *Installer
	Planner      *Planner
	Verifier     *Verifier
	Roller       *Roller
	Membership   *Membership
}

// New prepares the hosts of a run. Until the certificates exist, their files have no content.
func New(r *engine.Run, store *pki.Store, programs install.Source, timeout time.Duration) (*State, error) {
	r.AddHosts()
	s := &State{
		Run: r, PKI: store, Programs: install.Programs{Source: programs},
		Members: &membership.Cluster{Run: r, Ready: service.Readiness{Timeout: timeout, Run: r}},
	}
	s.connect()
	s.Desired.Bundle = pki.Bundle{Hosts: map[string]pki.HostPairs{}}
	for _, h := range r.Cluster.Hosts {
		s.Desired.Bundle.Hosts[h.Name] = pki.HostPairs{}
	}
	for _, h := range r.Hosts {
		h.Adapt = func() error {
			return s.Desired.update([]*engine.Host{h})
		}
	}
	return s, s.Desired.Update()
}

// connect creates the parts.
func (s *State) connect() {
	r := s.Run
	s.Copy = &Copy{Run: r}
	s.Risks = &Risks{Run: r}
	s.Desired = &Desired{Run: r, members: s.Members, copy: s.Copy}
	s.Observer = &Observer{Run: r, pki: s.PKI, programs: s.Programs, members: s.Members, copy: s.Copy, desired: s.Desired}
	s.Ledger = &Ledger{Run: r, members: s.Members, copy: s.Copy, observer: s.Observer}
	s.Omissions = &Omissions{Run: r, pki: s.PKI, members: s.Members, observer: s.Observer}
	s.Approval = &Approval{Run: r, risks: s.Risks}
	s.Kubernetes = &Kubernetes{
		Run: r, pki: s.PKI, members: s.Members, copy: s.Copy, risks: s.Risks, observer: s.Observer, omissions: s.Omissions,
		approval: s.Approval,
	}
	s.Baselines = &Baselines{Run: r, copy: s.Copy, kubernetes: s.Kubernetes}
	s.Certificates = &Certificates{
		Run: r, pki: s.PKI, risks: s.Risks, desired: s.Desired, approval: s.Approval, kubernetes: s.Kubernetes,
	}
	s.Servers = &Servers{Run: r, programs: s.Programs, desired: s.Desired, observer: s.Observer}
	s.Migration = &Migration{
		Run: r, programs: s.Programs, members: s.Members, copy: s.Copy, risks: s.Risks, desired: s.Desired, observer: s.Observer,
		servers: s.Servers,
	}
	s.Checks = &Checks{
		Run: r, pki: s.PKI, programs: s.Programs, members: s.Members, desired: s.Desired, observer: s.Observer,
		servers: s.Servers, migration: s.Migration,
	}
	s.Surveyor = &Surveyor{
		Run: r, pki: s.PKI, members: s.Members, desired: s.Desired, observer: s.Observer, omissions: s.Omissions,
		checks: s.Checks,
	}
	s.Installer = &Installer{
		Run: r, programs: s.Programs, members: s.Members, copy: s.Copy, desired: s.Desired, observer: s.Observer,
		approval: s.Approval, certificates: s.Certificates,
	}
	s.Planner = &Planner{
		Run: r, members: s.Members, risks: s.Risks, desired: s.Desired, observer: s.Observer, omissions: s.Omissions,
		approval: s.Approval, kubernetes: s.Kubernetes, certificates: s.Certificates, migration: s.Migration,
		surveyor: s.Surveyor, installer: s.Installer,
	}
	s.Verifier = &Verifier{Run: r, members: s.Members, observer: s.Observer, ledger: s.Ledger, certificates: s.Certificates}
	s.Roller = &Roller{
		Run: r, members: s.Members, desired: s.Desired, observer: s.Observer, approval: s.Approval, kubernetes: s.Kubernetes,
		installer: s.Installer, verifier: s.Verifier,
	}
	s.Membership = &Membership{
		Run: r, members: s.Members, desired: s.Desired, observer: s.Observer, approval: s.Approval, kubernetes: s.Kubernetes,
		surveyor: s.Surveyor, roller: s.Roller,
	}
}
