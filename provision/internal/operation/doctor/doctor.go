// Package doctor adds active measurements to the findings of status: of the disks, the network, the
// backup store, and the certificates that the members serve.
package doctor

import (
	"context"
	"fmt"
	"sync"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/desired"
	"muster/templates/shellword"
)

// Status is what muster status has found.
type Status struct {
	collector.Result
	Versions []Version
}

// Version is the version of etcd that a member shows, and its release of musterd. Both may be empty.
type Version struct{ Etcd, Release string }

// readLimit bounds each check that reads from a host, whose disks may hang.
const readLimit = 20 * time.Second

// Examine checks the hosts that status has reached. Their facts must include the programs.
func Examine(ctx context.Context, r *converge.State, status Status) (*Report, error) {
	r.Observer.Findings = status.Findings
	d := &doctor{run: r, status: status}
	d.report.Findings, d.report.Warnings = diagnosis.ForDoctor(status.Evidence)
	d.listHosts()
	d.mixedVersions()
	if _, wrong := r.Observer.Findings.Having(diagnosis.WrongData).Blocking(); wrong {
		// Every further fix would be for the wrong hosts or data.
		return &d.report, ctx.Err()
	}
	d.reachAPIServers(ctx)
	d.measured = Measure(ctx, r.Run, r.Programs)
	if err := d.examine(ctx); err != nil {
		return nil, err
	}
	if status.Certificates.Present() {
		in, err := r.PKI.Inspect(desired.Certificates(r.Cluster))
		if err != nil {
			return nil, err
		}
		d.certificates(in)
		d.fromAPIServers(ctx, in)
	}
	d.rememberedEvents()
	d.probeStore(ctx)
	d.kubeadmConfiguration(ctx)
	d.renewal()
	d.report.Warnings = append(d.report.Warnings, unlessIgnored(r.Cluster, remoteBackup(r.Cluster))...)
	if len(r.Observer.Findings.With(diagnosis.KubernetesKeysDiffer)) == 0 {
		d.report.Warnings = append(d.report.Warnings, unlessIgnored(r.Cluster, kubernetesKeys(r.Cluster))...)
	}
	d.judgeMeasurements()
	return &d.report, ctx.Err()
}

// doctor is one run of Examine.
type doctor struct {
	status   Status
	measured *Mesh
	run      *converge.State
	mu       sync.Mutex
	report   Report
}

// find adds a finding that fails doctor. The table of findings says whether it is only a warning.
func (d *doctor) find(code diagnosis.Code, where, what, remedy string) {
	d.add(diagnosis.Finding{Code: code, Where: where, What: what, Remedy: remedy, Warning: code.IsWarning()})
}

func (d *doctor) add(f diagnosis.Finding) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.report.Findings = append(d.report.Findings, f)
}

func (d *doctor) warn(code diagnosis.Code, where, what, remedy string) {
	if d.run.Cluster.Ignores(string(code)) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.report.Warnings = append(d.report.Warnings, diagnosis.Finding{Code: code, Where: where, What: what, Remedy: remedy, Warning: true})
}

// findError is find for an error, whose remedy is its hint.
func (d *doctor) findError(code diagnosis.Code, where, what string, err error) {
	d.find(code, where, what+err.Error(), hint.Of(err))
}

func (d *doctor) listHosts() {
	for i, h := range d.run.Hosts {
		check := HostCheck{Name: h.Name, Reached: !d.status.Hosts[i].IsUnreachable()}
		if h.Remote != nil {
			check.SSH = h.Remote.Way()
		}
		if check.Reached {
			f := h.Facts
			free, isKnown := f.Free["data"]
			check.Machine, check.Systemd, check.ClockOffset = f.Machine, f.Systemd, f.ClockOffset
			check.Free, check.FreeUnknown = free, !isKnown
			for _, kept := range f.Aside {
				aside := Aside{Host: h.Name, Path: kept.Path, Bytes: kept.Bytes, Delete: fmt.Sprintf("muster exec %s -- rm -rf %s", h.Name, shellword.Quote(kept.Path))}
				d.report.Aside = append(d.report.Aside, aside)
			}
		}
		d.report.Hosts = append(d.report.Hosts, check)
	}
}

// looked says that the host's facts are known.
func (d *doctor) looked(i int) bool { return d.report.Hosts[i].Reached }

// diagnosed reports whether status has a finding already.
func (d *doctor) diagnosed(where string, codes ...diagnosis.Code) bool {
	_, found := d.status.Findings.With(codes...).About(where)
	return found
}
