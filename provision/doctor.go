package provision

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"muster/provision/apiserver"
	"muster/provision/converge"
	"muster/provision/desired"
	"muster/provision/hint"
	"muster/provision/internal/checkup"
	"muster/provision/internal/diagnosis"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/provision/probe"
	"muster/provision/shellword"
)

// Checkup is what Doctor has found. Its JSON form is stable.
type Checkup struct {
	Cluster  string      `json:"cluster"`
	Findings []Finding   `json:"findings"`
	Hosts    []HostCheck `json:"hosts"`
	Pairs    []PairCheck `json:"pairs"`
	Timeouts Timeouts    `json:"timeouts"`
	Aside    []Aside     `json:"aside,omitempty"`
	// Warnings are risks that Doctor cannot rule out. They do not count as problems.
	Warnings []Finding `json:"warnings,omitempty"`
}

// Aside is data that replace, restore or recover has moved aside. muster never deletes it.
type Aside struct {
	Host  string `json:"host"`
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"`
	// Delete is the command that deletes it.
	Delete string `json:"delete"`
}

// HostCheck is what was measured on one host.
type HostCheck struct {
	Name    string `json:"name"`
	Reached bool   `json:"reached"`
	Machine string `json:"machine,omitempty"` // uname -m
	Systemd int    `json:"systemd,omitempty"` // version
	// ClockOffset is the host's clock minus the workstation's.
	ClockOffset time.Duration `json:"clockOffsetNanoseconds"`
	// Free is on the disk of the data directory, in bytes.
	Free int64 `json:"free"`
	// Sync is what flushing a small write to that disk takes.
	Sync probe.Sync `json:"sync"`
}

// PairCheck is how one host reaches a port of another one's member.
type PairCheck struct {
	From    string     `json:"from"`
	To      string     `json:"to"`
	Port    string     `json:"port"` // "peer" or "client"
	Address string     `json:"address"`
	Trip    probe.Trip `json:"trip"`
}

// Timeouts are etcd's, in milliseconds.
type Timeouts struct {
	Heartbeat         int `json:"heartbeat"` // in force, as the inventory has it
	Election          int `json:"election"`
	ProposedHeartbeat int `json:"proposedHeartbeat"`
	ProposedElection  int `json:"proposedElection"`
	// RoundTrip is the slowest one between two hosts, Sync the slowest flush at
	// the 99th percentile; they are 0 when nothing was measured.
	RoundTrip time.Duration `json:"roundTripNanoseconds"`
	Sync      time.Duration `json:"syncNanoseconds"`
}

// measureLimit bounds the measurements.
const measureLimit = 30 * time.Second

// Doctor looks for what is wrong, or will be, with the hosts, the network
// between them and the cluster on them, installed or not. Nothing is changed;
// to measure, a program is placed in a temporary directory of hosts that have
// none. An error means that nothing could be looked at.
func Doctor(ctx context.Context, cluster *inventory.Cluster, o Options) (*Checkup, error) {
	o = o.withDefaults()
	r, err := begin("doctor", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(r, o)
	ca, client, pkiErr := r.PKI.OpenClient()
	r.Members.CA, r.Members.Client = ca, client
	d := &doctor{etcdPrefix: o.EtcdPrefix, run: r, checkup: Checkup{Cluster: cluster.Name, Findings: []Finding{}}}
	d.diagnose(ctx, d.reach(ctx))
	if _, wrong := r.Findings.With(diagnosis.OtherCluster).Blocking(); wrong { // every further fix would be for the wrong hosts
		return &d.checkup, ctx.Err()
	}
	if r.SparesPlace() {
		if err := r.UpdateWant(); err != nil {
			return nil, err
		}
	}
	d.reachAPIServers(ctx)
	if err := d.examine(ctx); err != nil {
		return nil, err
	}
	if pkiErr == nil {
		if err := d.fromAPIServers(ctx); err != nil {
			return nil, err
		}
	}
	d.probeStore(ctx)
	d.oldInstaller(ctx)
	d.renewal()
	d.growthLimit()
	d.measure(ctx)
	return &d.checkup, ctx.Err()
}

// doctor is one Doctor at work.
type doctor struct {
	etcdPrefix string
	run        *converge.State
	mu         sync.Mutex
	checkup    Checkup
}

func (d *doctor) find(code diagnosis.Code, where, what, remedy string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.checkup.Findings = append(d.checkup.Findings, Finding{Code: string(code), Where: where, What: what, Remedy: remedy})
}

func (d *doctor) warn(code diagnosis.Code, where, what, remedy string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.checkup.Warnings = append(d.checkup.Warnings, Finding{Code: string(code), Where: where, What: what, Remedy: remedy, Warning: true})
}

// findError is find for an error, whose remedy is its hint.
func (d *doctor) findError(code diagnosis.Code, where, what string, err error) {
	d.find(code, where, what+err.Error(), hint.Of(err))
}

// reach connects to the hosts and looks at them. A host that does not say what
// it is, is as good as not reached.
func (d *doctor) reach(ctx context.Context) []error {
	errs := reach(ctx, d.run.Run)
	var wg sync.WaitGroup
	for i, h := range d.run.Hosts {
		if h.Remote != nil {
			wg.Go(func() { errs[i] = converge.Look(ctx, h) })
		}
	}
	wg.Wait()
	for i, h := range d.run.Hosts {
		check := HostCheck{Name: h.Name, Reached: errs[i] == nil}
		if check.Reached {
			f := h.Facts
			check.Machine, check.Systemd, check.ClockOffset, check.Free = f.Machine, f.Systemd, f.ClockOffset, f.Free["data"]
			for _, kept := range f.Aside {
				aside := Aside{Host: h.Name, Path: kept.Path, Bytes: kept.Bytes, Delete: fmt.Sprintf("muster exec %s -- rm -rf %s", h.Name, shellword.Quote(kept.Path))}
				d.checkup.Aside = append(d.checkup.Aside, aside)
			}
		}
		d.checkup.Hosts = append(d.checkup.Hosts, check)
	}
	return errs
}

// reachAPIServers is reach for the machines with a kube-apiserver.
func (d *doctor) reachAPIServers(ctx context.Context) {
	var wg sync.WaitGroup
	for _, a := range d.run.APIServers {
		wg.Go(func() {
			if err := apiserver.Look(ctx, a); err != nil {
				d.findError(diagnosis.HostUnreachable, a.Name, "", err)
			}
		})
	}
	wg.Wait()
}

// fromAPIServers asks the members that run from the machines with a
// kube-apiserver, as that would, and looks at what it would do so with.
func (d *doctor) fromAPIServers(ctx context.Context) error {
	if len(d.run.APIServers) == 0 {
		return nil
	}
	in, err := d.run.PKI.Inspect(desired.Certificates(d.run.Cluster))
	if err != nil {
		return err
	}
	running := map[string]bool{}
	for _, h := range d.run.Hosts {
		running[h.Name] = h.Remote != nil && h.Facts.Unit.Active == "active"
	}
	var wg sync.WaitGroup
	for _, a := range d.run.APIServers {
		if a.Remote == nil {
			continue
		}
		wg.Go(func() {
			missing := func(c plan.Change) bool { return c.Kind != plan.Directory }
			if changes := (plan.Host{Want: apiserver.Want(a, in.Bundle), Have: a.Facts}).CompareFiles(); slices.ContainsFunc(changes, missing) {
				d.find(diagnosis.CertificateWrong, a.Name, "the certificates for its kube-apiserver differ from those of the cluster", "run muster plan to see the differences, and muster apply to install the certificates")
			}
			unreached, err := apiserver.Reach(ctx, a, d.run.Hosts, in.Bundle)
			if err != nil {
				d.find(diagnosis.NotChecked, a.Name, "cannot check whether the members are reachable from this host: "+err.Error(), "run muster certs check")
			}
			for _, u := range unreached {
				if running[u.Member] {
					d.find(diagnosis.PortClosed, a.Name+" -> "+u.Member, "the member cannot be used from this host: "+u.Err.Error(), u.Remedy())
				}
			}
		})
	}
	wg.Wait()
	return nil
}

// looked says that the host's facts are known.
func (d *doctor) looked(i int) bool { return d.checkup.Hosts[i].Reached }

// diagnose begins the findings with those that status has, too.
func (d *doctor) diagnose(ctx context.Context, unreachable []error) {
	found := checkup.Run(ctx, d.run, checkup.Options{Unreachable: unreachable, Looked: true, Compare: true, EtcdPrefix: d.etcdPrefix})
	members := statusOf(ctx, d.run, found).Members
	// Before the installation that is no problem.
	d.run.Findings = slices.DeleteFunc(found.Findings, func(f diagnosis.Finding) bool { return f.Code == diagnosis.NotInstalled || f.Code == diagnosis.IsCopy })
	d.checkup.Findings = findingsOf(d.run.Findings)
	d.mixedVersions(members)
}
