package collector

import (
	"context"
	"slices"
	"time"

	"muster/pki"
	"muster/pki/pemfile"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// Step describes a harmful step to the reader of the kube-apiservers that depend on the members.
type Step struct {
	Owner ControlPlane
	// Members are those after the operation, and Going those that the step takes away.
	Members Succession
	Going   []inventory.Host
	// NewCA is set for a change of the CA.
	NewCA []byte
	// Routes are hosts that reach the members. A firewall may let a kube-apiserver reach only a load balancer.
	Routes []*remote.Host
}

// Remembered compares the members in the ledger with the inventory.
func Remembered(cluster *inventory.Cluster) Reading[diagnosis.Remembered] {
	ledger := ReadLedger(cluster)
	var count diagnosis.Remembered
	for _, m := range ledger.OrZero().Members {
		if slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return h.ClientURL() == m.ClientURL }) {
			count.Listed++
		} else {
			count.Unlisted++
		}
	}
	if ledger.Err() == nil && len(ledger.OrZero().Members) == 0 {
		return readingOf(count, absent("this workstation has no state file of its members"))
	}
	return readingOf(count, ledger.Err())
}

// Dependent is a kube-apiserver, with what an operation needs to change it or to wait for it.
type Dependent struct {
	Component
	Stores Stores
}

// ReadMachine reads the kube-apiservers of the cluster on one machine. Both results have the same order.
func (s Step) ReadMachine(ctx context.Context, c APIServerHost) (diagnosis.KubeMachine, []Dependent) {
	m := diagnosis.KubeMachine{Name: c.Name, Listed: c.Listed && !s.Owner.IsCopy}
	host, machine, err := c.components(ctx, s.Owner)
	var servers []diagnosis.KubeServer
	var found []Dependent
	for _, p := range machine.Processes {
		if p.Name != APIServer || err != nil {
			continue
		}
		var stores Stores
		server := diagnosis.KubeServer{Runs: p.PID != "", Lease: p.lease(), Obstacle: p.obstacle()}
		if s.NewCA != nil {
			server.Distrust, server.Untrusted = s.trustOf(p)
		} else {
			stores, err = s.Owner.ReadStores(ctx, host, c.Name, p, s.Members)
			together(func() { server.Health = p.Health(ctx, host) }, func() { server.Lists = s.readLists(ctx, host, stores) })
		}
		servers, found = append(servers, server), append(found, Dependent{p, stores})
	}
	m.Servers = readingOf(servers, err)
	if err != nil {
		return m, nil
	}
	if s.NewCA != nil && len(servers) == 0 {
		m.Unmanaged = readingOf(s.Owner.readUnmanaged(ctx, host, c.Name, machine.Counted))
	}
	return m, found
}

// ReadUsers reads the kube-apiservers of any cluster that use the files which muster has delivered to a machine.
func (s Step) ReadUsers(ctx context.Context, host *remote.Host, name string) diagnosis.KubeMachine {
	machine, err := ReadComponents(ctx, host)
	var servers []diagnosis.KubeServer
	for _, p := range slices.Concat(machine.Processes, machine.InEngine) {
		if p.CA.Path == desired.KubernetesCA || p.Client.Path == desired.KubernetesCert {
			main := p.storeLists()[0]
			main.findMembers(s.Members, name)
			servers = append(servers, diagnosis.KubeServer{Runs: true, Lists: []diagnosis.KubeList{{Endpoints: s.readEndpoints(ctx, host, main)}}})
		}
	}
	return diagnosis.KubeMachine{Name: name, Servers: readingOf(servers, err)}
}

// obstacle says why a kube-apiserver could not open a new connection to a member, or returns "".
func (p Component) obstacle() string {
	if p.Missing != "" {
		return p.Missing + " is missing"
	}
	if end := Expiry([]byte(p.Client.Text)); !end.IsZero() && end.Before(time.Now()) {
		return p.Client.Path + " has expired"
	}
	return ""
}

func (s Step) trustOf(p Component) (distrust, untrusted diagnosis.Mismatch) {
	switch {
	case p.PID == "": // it reads its files when it starts
		return distrust, untrusted
	case len(pki.NameCAs(s.NewCA, []byte(p.CA.Text))) > 0:
		distrust.Text = p.CA.Path + " lacks the new CA"
		distrust.Hint = "give each kube-apiserver the CAs in " + s.Owner.Cluster.PKI.Dir + "/ca.crt, and restart it"
	case p.Stale():
		distrust.Text, distrust.Hint = "it started before "+p.CA.Path+" got the new CA", "restart that kube-apiserver"
	}
	signer, cert := pemfile.Leaf(s.NewCA), pemfile.Leaf([]byte(p.Client.Text))
	if signer == nil || cert == nil || cert.CheckSignatureFrom(signer) != nil {
		untrusted.Text = p.Client.Path + " is not from the new CA"
		untrusted.Hint = "give each kube-apiserver the files of muster certs export --for kube-apiserver DIR"
	}
	return distrust, untrusted
}
