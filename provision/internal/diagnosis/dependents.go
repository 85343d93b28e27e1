package diagnosis

import (
	"iter"
	"slices"
)

// Dependents is what was read of the kube-apiservers just before a step that takes something away from them.
type Dependents struct {
	Stacked bool
	// Partial reports a cluster that stores only some resources, and Copy one that was restored beside its original.
	Partial, Copy bool
	// Former reports that the members on the hosts of the inventory know of their removal, or of other members.
	Former   bool
	Machines []KubeMachine
	// Ledger is absent if it has no members.
	Ledger Reading[Remembered]
	// Store is asked only if a decision depends on it.
	Store Reading[StoreUse]
}

// Remembered counts the members in the ledger that the inventory has, and those that it lacks.
type Remembered struct{ Listed, Unlisted int }

// StoreUse is what the keys of a cluster show of Kubernetes.
type StoreUse struct {
	// Leases are the addresses of the kube-apiservers that have written in the last seconds.
	Leases []string
	// HasIdentities reports the other leases of kube-apiservers, which stay after their end, and need no endpoint reconciler.
	// Renewed reports that one of them has changed. Both are read only if Leases is empty.
	HasIdentities, Renewed bool `json:",omitzero"`
	// HasObjects is false if no key can be one of Kubernetes.
	HasObjects bool
	// HasNamespaces reports the namespace kube-system, below the same prefix as the leases.
	HasNamespaces bool
}

// KubeMachine is a machine that may have a kube-apiserver.
type KubeMachine struct {
	Name string
	// Listed reports an entry under kubernetes.apiservers, and Retires a stacked node that leaves with its member.
	Listed, Retires bool
	Servers         Reading[[]KubeServer]
	// Unmanaged is read for a change of the CA, on a machine without Servers.
	Unmanaged Reading[[]Unmanaged]
}

// KubeServer is a kube-apiserver that runs, or a static pod without a process.
type KubeServer struct {
	Runs bool
	// Lease is as in APIServer.
	Lease string
	// Health is absent if it is known not to work. Its value is false if it runs and keeps its health private.
	Health Reading[bool]
	// Obstacle keeps it from opening a new connection to a member.
	Obstacle string
	// Distrust is why it would refuse a member with a certificate of the new CA, and Untrusted why that CA alone would refuse it.
	Distrust, Untrusted Mismatch
	// Follows reports that the operation gives it other lists before the step.
	Follows bool
	Lists   []KubeList
}

// Unmanaged is a process with the flags of a kube-apiserver that muster may neither restart nor believe.
type Unmanaged struct {
	PID string
	// Delivered reports that it names the files that muster manages, and Current that it has started since they changed.
	Delivered, Current bool
}

// KubeList is --etcd-servers, or the part of --etcd-servers-overrides for one resource. That of another cluster is empty.
type KubeList struct {
	Endpoints []Endpoint
	// Fix says how it gets a member that stays.
	Fix string
}

// Endpoint is one address in a list, as the machine of the kube-apiserver finds it.
type Endpoint struct {
	Address string
	// Goes reports a member that the step takes away.
	Goes bool
	// Open is absent if the connection is refused, or the certificate there lacks the address.
	Open Reading[bool]
	// Balancer is read for an open address that is not a member's. It is absent if the server there has no TLS.
	Balancer Reading[Balancer]
}

// Balancer says who has answered at an address that muster does not know.
type Balancer struct {
	// OnlyGoing reports that only members answered which the step takes away. The balancer may merely prefer them.
	OnlyGoing bool
	// OthersFit reports that a member which stays has a certificate for that address.
	OthersFit bool
}

// remains reports whether an endpoint is known to work after the step. With strict, a balancer must have shown that.
func (e Endpoint) remains(strict bool) bool {
	if e.Goes || !e.Open.Present() || e.Balancer.Failed() {
		return false
	}
	return !e.Balancer.Is(func(b Balancer) bool { return b.OnlyGoing && (strict || !b.OthersFit) })
}

// CutOff returns the index of a list that may work now, and is not known to work after the step, or -1.
func (s KubeServer) CutOff(strict bool) int {
	if !s.Runs {
		return -1
	}
	return slices.IndexFunc(s.Lists, func(l KubeList) bool {
		// After a timeout, the connection that the kube-apiserver has open may still work.
		mayWork := slices.ContainsFunc(l.Endpoints, func(e Endpoint) bool { return !e.Open.Absent() })
		return mayWork && !slices.ContainsFunc(l.Endpoints, func(e Endpoint) bool { return e.remains(strict) })
	})
}

func (s KubeServer) mayWork() bool { return s.Runs && !s.Health.Absent() }

// found returns the kube-apiservers that are known to be on the machine.
func (m KubeMachine) found() []KubeServer {
	if servers, ok := m.Servers.Get(); ok {
		return servers
	}
	return nil
}

// servers returns the kube-apiservers with their machines.
func (k Dependents) servers() iter.Seq2[KubeMachine, KubeServer] {
	return func(yield func(KubeMachine, KubeServer) bool) {
		for _, m := range k.Machines {
			for _, s := range m.found() {
				if !yield(m, s) {
					return
				}
			}
		}
	}
}

func (k Dependents) unread() []KubeMachine {
	return slices.DeleteFunc(slices.Clone(k.Machines), func(m KubeMachine) bool { return m.Servers.Known() })
}

// mayHaveLeases reports whether a kube-apiserver may be writing to the store.
func (k Dependents) mayHaveLeases() bool { return !k.Store.Known() || k.Store.Is(StoreUse.written) }

// Cautions are the warnings for an operation that Allow permits: what is unknown, and what the layout makes unavoidable.
func (k Dependents) Cautions(op Operation) (all Findings) {
	k = k.settled()
	warn := func(where, text string) { all = append(all, Finding{Where: where, What: text, Warning: true}) }
	for _, m := range k.Machines {
		changesCA := op.Action == SwitchCA || op.Action == DropCA
		expected := m.Listed || m.Unmanaged.Is(func(all []Unmanaged) bool { return len(all) > 0 })
		switch {
		case m.Servers.Failed():
			warn(m.Name, "it is not known whether its kube-apiserver works, and which members it uses: "+m.Servers.Reason())
		case changesCA && expected && len(m.found()) == 0:
			warn(m.Name, "muster has found no kube-apiserver here that it can restart or verify; check it yourself")
		}
	}
	for m, s := range k.servers() {
		switch {
		case op.Action == Remove && m.Retires && s.Runs:
			warn(m.Name, "the kube-apiserver of this node loses its member; take the node out of the load balancer and out of Kubernetes")
		case op.Action != Interrupt:
		case s.Obstacle != "":
			warn(m.Name, "the kube-apiserver could not connect to a member again: "+s.Obstacle)
		case !s.Health.Present():
			warn(m.Name, "the kube-apiserver is not ready: "+s.Health.Reason())
		}
	}
	return all
}
