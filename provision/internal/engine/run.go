package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/provision/inventory"
	"muster/provision/remote"
)

// Run is one operation on one cluster.
type Run struct {
	Operation string // "apply"
	Cluster   *inventory.Cluster
	Hosts     []*Host // the controllers, in the order of the inventory
	// Absent are controllers that this operation leaves out.
	Absent []*Host
	// Replaces are the hosts whose members are dead and make room for new ones.
	Replaces []string
	// APIServers are the machines with a kube-apiserver. They run no member.
	APIServers []*Host
	Dialer     *remote.Dialer
	Reporter   Reporter
	Log        *slog.Logger
	// Explain turns an error of Do into that of an operation, and asks the hosts that failed for their journals.
	// It returns nil, other errors, and its own results as they are.
	Explain func(ctx context.Context, operation string, err error) error
	// Concurrency is the number of hosts that are changed at the same time.
	Concurrency int
	// LockTimeout, Reason and Script are as in provision.Options.
	LockTimeout time.Duration
	Reason      string
	Script      Script

	changes    atomic.Int64
	progressed atomic.Pointer[time.Time]
	hooks      hookState
	record     record
}

// AddHosts adds a Host for each controller and each machine with a kube-apiserver.
func (r *Run) AddHosts() {
	for _, h := range r.Cluster.Hosts {
		r.Hosts = append(r.Hosts, &Host{Host: h, run: r})
	}
	for i, a := range r.Cluster.Callers() {
		one := &Host{Host: inventory.Host{Name: a.Name, Address: a.Address, SSH: a.SSH}, run: r,
			CertificatesManagedElsewhere: i >= len(r.Cluster.APIServers())}
		if c, ok := r.Cluster.Controller(a); ok {
			one.controller = r.Hosts[slices.IndexFunc(r.Hosts, func(h *Host) bool { return h.Name == c.Name })]
		}
		r.APIServers = append(r.APIServers, one)
	}
}

// Only returns the controllers for which is returns true.
func (r *Run) Only(is func(*Host) bool) []*Host {
	var hosts []*Host
	for _, h := range r.Hosts {
		if is(h) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// LeaveOut removes a controller from the hosts that the operation works on.
func (r *Run) LeaveOut(h *Host, why string) {
	h.Warn(why)
	r.Hosts = slices.DeleteFunc(slices.Clone(r.Hosts), func(other *Host) bool { return other == h })
	r.Absent = append(r.Absent, h)
}

// Changes returns the number of changes made so far.
func (r *Run) Changes() int { return int(r.changes.Load()) }

// Close releases the locks and closes the connections.
func (r *Run) Close() error {
	all := slices.Concat(r.Hosts, r.Absent, r.APIServers)
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, h := range all {
		wg.Go(func() { errs[i] = h.release() })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Report reports an event of a step. The host is empty for the cluster as a whole.
func (r *Run) Report(kind Kind, step, host, text string) {
	r.Reporter.Report(newEvent(kind, step, host, text))
}

// ReportDetail reports a note about the cluster with Event.Detail.
func (r *Run) ReportDetail(step, text string) {
	e := newEvent(Note, step, "", text)
	e.Detail = true
	r.Reporter.Report(e)
}

func newEvent(kind Kind, step, host, text string) Event {
	e := Event{Time: time.Now(), Kind: kind, Step: nameOf(step), Host: host, Text: text}
	if e.Step != step {
		e.key = step
	}
	return e
}

// Changed reports and counts a change that was not made on a host: on the
// workstation, or of the members. The sentence is in the past tense.
func (r *Run) Changed(step, sentence string) {
	r.changes.Add(1)
	r.Report(Changed, step, "", sentence)
}
