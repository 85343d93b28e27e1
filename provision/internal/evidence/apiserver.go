package evidence

import (
	"context"
	"errors"
	"sync"

	"muster/pki"
	"muster/provision/desired"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/kube/kubekeys"
	"muster/provision/remote"
)

// Caller is a machine on which the inventory expects a kube-apiserver.
type Caller struct {
	Name    string
	Connect func(context.Context) (*remote.Host, error)
}

// OfCaller is the reading of such a machine.
type OfCaller struct {
	Name       string
	APIServers Reading[[]diagnosis.APIServer] `json:",omitzero"`
	// Keys is asked for only if the inventory has kubernetes.saveKeys.
	Keys Reading[[]diagnosis.KubernetesKeys] `json:",omitzero"`
}

// ReadCallers reads the kube-apiservers of a cluster.
func ReadCallers(ctx context.Context, owner ControlPlane, callers []Caller) []OfCaller {
	read := make([]OfCaller, len(callers))
	var all sync.WaitGroup
	for i, c := range callers {
		all.Go(func() {
			read[i] = OfCaller{Name: c.Name, APIServers: readingOf(c.read(ctx, owner))}
			if kubekeys.Wanted(owner.Cluster) && !owner.IsCopy && read[i].APIServers.State == Present {
				read[i].Keys = readingOf(c.compareKeys(ctx, owner))
			}
		})
	}
	all.Wait()
	return read
}

func (c Caller) components(ctx context.Context, owner ControlPlane) (host *remote.Host, machine ControlPlaneMachine, err error) {
	if host, err = c.Connect(ctx); err == nil {
		err = needRoot(host)
	}
	if err == nil {
		machine, err = owner.Read(ctx, host, c.Name)
	}
	return host, machine, err
}

func (c Caller) read(ctx context.Context, owner ControlPlane) (servers []diagnosis.APIServer, err error) {
	host, machine, err := c.components(ctx, owner)
	if err != nil {
		return nil, err
	}
	next := diagnosis.APIServer{Machine: c.Name, Delivered: true}
	for _, p := range machine.Processes {
		switch {
		case p.Name != APIServer:
		case p.PID == "":
			next.Waits = true
			named := p.Endpoints(owner.Cluster, c.Name)
			next.Members, next.Others = named.Members, named.Others
			if err := c.compareStores(ctx, host, owner, p, &next); err != nil {
				return nil, err
			}
		default:
			a := c.running(ctx, host, owner, p)
			if err := c.compareStores(ctx, host, owner, p, &a); err != nil {
				return nil, err
			}
			servers = append(servers, a)
		}
	}
	if len(servers) > 0 {
		return servers, nil
	}
	ours, err := owner.PKI.Ours([]byte(machine.Delivered.Text))
	if ours && !owner.IsCopy {
		next.Client = certificateIn(machine.Delivered.Path, []byte(machine.Delivered.Text))
	}
	return []diagnosis.APIServer{next}, err
}

func (c Caller) running(ctx context.Context, host *remote.Host, owner ControlPlane, p Component) diagnosis.APIServer {
	named, main := p.Endpoints(owner.Cluster, c.Name), len(owner.Cluster.Resources()) == 0
	a := diagnosis.APIServer{
		Machine: c.Name, Client: certificateIn(p.Client.Path, []byte(p.Client.Text)), CAFile: p.CA.Path, Stale: p.Stale(), Missing: p.Missing,
		Delivered: p.Client.Path == desired.KubernetesCert && p.CA.Path == desired.KubernetesCA, Restartable: p.Supervised() && main,
		Members: named.Members, Others: named.Others, Unit: p.Unit, Pod: p.Pod,
		ServesUntil: Expiry([]byte(p.Serving.Text)),
	}
	if trusted := owner.PKI.Trusted(); len(trusted) > 0 && p.CA.Text != "" {
		a.Distrusts = len(pki.NameCAs(trusted, []byte(p.CA.Text))) == len(pki.NameCAs(trusted))
	}
	switch err := p.Ask(ctx, host); {
	case err == nil:
		a.Ready = true
	case errors.Is(err, ErrNoStore) && main:
		a.NoStore = true
	case errors.Is(err, ErrNoOverride) && main:
		a.NoOverride = true
	case !errors.Is(err, ErrPrivate):
		a.NotReady = err.Error()
	}
	return a
}

// compareStores notes how the lists of a kube-apiserver should change.
func (c Caller) compareStores(ctx context.Context, host *remote.Host, owner ControlPlane, p Component, a *diagnosis.APIServer) error {
	if a.Flag = "--" + serversFlag; len(owner.Cluster.Resources()) > 0 {
		a.Flag = "--" + overridesFlag
	}
	members := Succession{Staying: owner.Cluster.Hosts}
	stores, err := owner.ReadStores(ctx, host, c.Name, p, members)
	if !stores.Outdated() && a.NoStore && len(a.Members) == 0 { // its load balancer fails, or the ledger lacks the former members
		stores = stores.WithMembers(0, members)
	}
	if stores.Outdated() {
		a.Instruction, a.Follows = stores.Instruction(), stores.Manifest != nil && !stores.Broken
	}
	return err
}
