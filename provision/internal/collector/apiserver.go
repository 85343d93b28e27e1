package collector

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"muster/pki"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/workstation/kubekeys"
	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/templates/shellword"
)

// APIServerHost is a machine on which the inventory expects a kube-apiserver.
type APIServerHost struct {
	Name string
	// Listed reports an entry under kubernetes.apiservers.
	Listed  bool
	Connect func(context.Context) (*remote.Host, error)
}

// ReadAPIServers reads the kube-apiservers of a cluster.
func ReadAPIServers(ctx context.Context, owner ControlPlane, machines []APIServerHost) []diagnosis.APIServerHost {
	read, _ := readAPIServers(ctx, owner, machines)
	return read
}

// encryptionConfigs are those of a machine, one for each of its keys. They are no part of the evidence, which is logged.
type encryptionConfigs [][]byte

func readAPIServers(ctx context.Context, owner ControlPlane, machines []APIServerHost) ([]diagnosis.APIServerHost, []encryptionConfigs) {
	read, configs := make([]diagnosis.APIServerHost, len(machines)), make([]encryptionConfigs, len(machines))
	var all sync.WaitGroup
	for i, c := range machines {
		all.Go(func() {
			read[i] = diagnosis.APIServerHost{Name: c.Name, APIServers: readingOf(c.read(ctx, owner))}
			if owner.IsCopy || !read[i].APIServers.Present() {
				return
			}
			c.readKubeadm(ctx, &read[i])
			if kubekeys.Wanted(owner.Cluster) {
				read[i].Keys = readingOf(c.compareKeys(ctx, owner, &configs[i]))
			}
		})
	}
	all.Wait()
	return read, configs
}

// Fails reports whether the machine has a kube-apiserver that has been started, and is not known to work.
func (c APIServerHost) Fails(ctx context.Context, owner ControlPlane) bool {
	servers, err := c.read(ctx, owner)
	return err != nil || slices.ContainsFunc(servers, func(a diagnosis.APIServer) bool {
		return (a.Stopped != "" && !a.Idle) || a.NoStore || a.NotReady != ""
	})
}

func (c APIServerHost) components(ctx context.Context, owner ControlPlane) (host *remote.Host, machine ControlPlaneMachine, err error) {
	if host, err = c.Connect(ctx); err == nil {
		err = needRoot(host)
	}
	if err == nil {
		machine, err = owner.Read(ctx, host, c.Name)
	}
	return host, machine, err
}

func (c APIServerHost) read(ctx context.Context, owner ControlPlane) (servers []diagnosis.APIServer, err error) {
	host, err := c.Connect(ctx)
	if err != nil {
		return nil, err
	}
	var machine ControlPlaneMachine
	var defined []definition
	var undefined error
	together(func() { _, machine, err = c.components(ctx, owner) }, func() { defined, undefined = readDefinitions(ctx, host) })
	if err := cmp.Or(err, undefined); err != nil {
		return nil, err
	}
	for _, p := range machine.Processes {
		if p.Name != APIServer || p.PID == "" {
			continue
		}
		a := c.describe(owner, p)
		if at := slices.IndexFunc(defined, func(d definition) bool { return d.Unit != "" && d.Unit == p.Unit }); at >= 0 {
			a.Untried = defined[at].untriedFlags(p)
		}
		if err := c.examine(ctx, host, owner, p, &a); err != nil {
			return nil, err
		}
		servers = append(servers, a)
	}
	if len(servers) > 0 {
		return servers, nil
	}
	a, err := c.withoutProcess(ctx, host, owner, machine, defined)
	return []diagnosis.APIServer{a}, err
}

// withoutProcess describes the kube-apiserver that a machine is to start, if it has one.
func (c APIServerHost) withoutProcess(
	ctx context.Context, host *remote.Host, owner ControlPlane, machine ControlPlaneMachine, defined []definition,
) (diagnosis.APIServer, error) {
	a := diagnosis.APIServer{Machine: c.Name, Delivered: true, NotFound: true, Listed: c.Listed}
	ours, err := owner.PKI.Ours([]byte(machine.Delivered.Text))
	if err != nil {
		return a, err
	}
	isMain := !owner.IsCopy && len(owner.Cluster.Resources()) == 0
	a.Stacked = isMain && owner.Cluster.Topology == inventory.Stacked
	at := slices.IndexFunc(defined, func(d definition) bool {
		mayUseDelivered := len(d.args) == 0 || d.Client.Path == desired.KubernetesCert
		return len(d.Endpoints(owner.Cluster, c.Name).Members) > 0 || (ours && isMain && mayUseDelivered)
	})
	// Of an active unit without known arguments, not even the port is known.
	if at >= 0 && (defined[at].whyStopped() != "" || len(defined[at].args) > 0) {
		d := defined[at]
		a = c.describe(owner, d.Component)
		a.Stopped, a.Delivered = d.whyStopped(), a.Delivered || len(d.args) == 0
		a.Waits = slices.ContainsFunc(machine.Processes, func(p Component) bool { return p.Name == APIServer })
		a.Idle = !a.Waits && (d.Pod || d.state == "inactive")
		err = c.examine(ctx, host, owner, d.Component, &a)
	}
	if ours && !owner.IsCopy && a.Delivered {
		a.Client = certificateIn(machine.Delivered.Path, []byte(machine.Delivered.Text))
	}
	return a, err
}

// examine asks a kube-apiserver, tries its connections, and reads its log if it does not work.
func (c APIServerHost) examine(
	ctx context.Context, host *remote.Host, owner ControlPlane, p Component, a *diagnosis.APIServer,
) (err error) {
	var health error
	together(func() { err = owner.tryConnections(ctx, host, p, a) }, func() {
		if a.Stopped == "" {
			health = p.Ask(ctx, host)
			noteHealth(a, health, len(owner.Cluster.Resources()) == 0)
		}
	})
	if err == nil {
		err = c.compareStores(ctx, host, owner, p, a)
	}
	if err != nil || !p.Supervised() {
		return err
	}
	p.noteHang(a, health)
	works := a.Stopped == "" && a.NotReady == "" && !a.NoStore
	if !works || time.Since(p.Started) < diagnosis.CrashWindow {
		// A failure is known without the log. Repeated crashes of one that works now are not.
		if a.Run, err = p.lastRun(ctx, host, works); works {
			return err
		}
	}
	return nil
}

// lastRun reads the log of a kube-apiserver, and that of the kubelet which is to start it.
func (p Component) lastRun(ctx context.Context, host *remote.Host, works bool) (diagnosis.Run, error) {
	if p.Pod {
		return readRun(ctx, host, "pod:"+APIServer, works)
	}
	return readRun(ctx, host, "unit:"+p.Unit, works)
}

// noteHang offers a restart for a kube-apiserver that does not answer. Its port is open long before its start is complete.
func (p Component) noteHang(a *diagnosis.APIServer, health error) {
	switch {
	case p.PID == "" || a.Fails || !isTimeout(health):
	case time.Since(p.Started).Abs() < startTime:
		a.NotReady += "; it has just started, and may need a minute"
	default:
		a.Restart = restartCommand(p.Unit, p.PID)
	}
}

// restartCommand is for a process that hangs. The kubelet starts one again that has no unit.
func restartCommand(unit, pid string) string {
	if unit == "" {
		return "kill -KILL " + pid
	}
	return shellword.Join("systemctl", "restart", unit)
}

func noteHealth(a *diagnosis.APIServer, answer error, isMainStore bool) {
	switch health := healthOf(answer); {
	case answer == nil:
		a.Ready = true
	case errors.Is(answer, ErrNoStore) && isMainStore:
		a.NoStore = true
	case errors.Is(answer, ErrNoOverride) && isMainStore:
		a.NoOverride = true
	case !health.Present():
		a.NotReady, a.Fails = health.Reason(), health.Absent()
	}
}

func (c APIServerHost) describe(owner ControlPlane, p Component) diagnosis.APIServer {
	named, main := p.Endpoints(owner.Cluster, c.Name), len(owner.Cluster.Resources()) == 0
	serving := certificateIn(p.Serving.Path, []byte(p.Serving.Text))
	a := diagnosis.APIServer{
		Machine: c.Name, Client: certificateIn(p.Client.Path, []byte(p.Client.Text)), CAFile: p.CA.Path, Stale: p.Stale(), Missing: p.Missing,
		Delivered: p.Client.Path == desired.KubernetesCert && p.CA.Path == desired.KubernetesCA, Restartable: p.Supervised() && main,
		Members: named.Members, Others: named.Others, Unit: p.Unit, Pod: p.Pod,
		Lease: p.lease(), NoReconciler: !p.hasReconciler(), Prefix: p.Flag("etcd-prefix"),
		ClientFile: p.Client.Path, KeyFile: p.Flag("etcd-keyfile"), ServingFile: p.Serving.Path,
		ServesFrom: serving.Begin, ServesUntil: serving.End,
		Renewed: owner.Cluster.Kubernetes != nil && owner.Cluster.Kubernetes.RenewCertificates,
	}
	if trusted := owner.PKI.Trusted(); len(trusted) > 0 && p.CA.Text != "" {
		a.Distrusts = len(pki.NameCAs(trusted, []byte(p.CA.Text))) == len(pki.NameCAs(trusted))
	}
	return a
}

// compareStores notes how the lists of a kube-apiserver should change.
func (c APIServerHost) compareStores(
	ctx context.Context, host *remote.Host, owner ControlPlane, p Component, a *diagnosis.APIServer,
) error {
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
