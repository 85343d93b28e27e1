// Package checkup is the one reader of evidence for package diagnosis: members, data directories,
// records, the ledger and the backup store. It reads the slow parts only when a finding depends on
// them, and leaves the hosts as they were.
package checkup

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"muster/kvserver/report"
	"muster/pki"
	"muster/provision/converge"
	"muster/provision/desired"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/copies"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/ledger"
	"muster/provision/internal/ownership"
	"muster/provision/member"
	"muster/provision/preflight"
)

// Options say how much is observed.
type Options struct {
	// Unreachable says, in the order of the hosts, why one is not connected. It may be nil.
	Unreachable []error
	// Looked says that the facts of the connected hosts are known.
	Looked bool
	// Compare has the members hash their keys, which reads all of their data. It also waits until
	// a new leader has read the continuous backup, and finds what fills a quota that is almost full.
	Compare bool
	// NoHashes omits the hashes from Compare.
	NoHashes bool
	// EtcdPrefix is as in census.Options.
	EtcdPrefix string
	// Tools, unless nil, has the data directories and the backup store read in any case, for an
	// operation that rebuilds the cluster. That operation tidies up after the tools.
	Tools *copies.Reader
	// Undecided never reads them.
	Undecided bool
}

// Result is what was observed, and what follows from it.
type Result struct {
	diagnosis.Observation
	Findings diagnosis.Findings
	// Answers are in the order of Observation.Hosts.
	Answers []Answer
	// Ledger is zero if it describes another cluster. LedgerError says why it cannot be read.
	Ledger      ledger.Entry
	LedgerError error
}

// Answer is what a member has said. It is zero for a member that does not answer.
type Answer struct {
	View member.View
	// Expires is the end of the certificate that it has shown.
	Expires time.Time

	history report.History
	metrics map[string]float64
}

// checkup is one observation in progress.
type checkup struct {
	*converge.State
	Result
	hosts []*engine.Host
	// client is nil if the members cannot be asked.
	client *tls.Config
}

// Run observes the hosts of an operation, including those that it leaves out.
func Run(ctx context.Context, s *converge.State, o Options) *Result {
	c := &checkup{State: s, hosts: slices.Concat(s.Hosts, s.Absent)}
	c.Now = time.Now()
	c.Observation.Hosts, c.Answers = make([]diagnosis.Host, len(c.hosts)), make([]Answer, len(c.hosts))
	c.workstation()
	c.each(func(i int, h *engine.Host) {
		var err error
		switch {
		case i < len(o.Unreachable) && o.Unreachable[i] != nil:
			err = o.Unreachable[i]
		case h.Remote == nil:
			err = fmt.Errorf("%s cannot be reached", h.Name)
		case !o.Looked:
			err = converge.Glance(ctx, h)
		}
		seen := &c.Observation.Hosts[i]
		*seen = diagnosis.Host{Name: h.Name, DataDir: h.Want.Member.DataDir, PeerURL: h.Want.Member.PeerURL}
		if err != nil {
			seen.Unreachable, seen.UnreachableHint = err.Error(), hint.Of(err)
		}
	})
	s.FindCopy()
	c.each(func(i int, h *engine.Host) {
		if seen := &c.Observation.Hosts[i]; seen.Unreachable == "" {
			seen.CloneOf = c.cloneOf(ctx, h)
		}
	})
	ownership.Reclaim(s.Run)
	owner := ownership.Of(s.Run)
	c.each(func(i int, h *engine.Host) {
		if seen := &c.Observation.Hosts[i]; seen.Unreachable == "" {
			seen.Mismatch = owner.Mismatch(h)
			readFacts(seen, h)
			seen.Distrusts = c.distrusts(h)
			seen.FormerCA = seen.Distrusts && owner.Trusts(h)
			c.ask(ctx, h, seen, &c.Answers[i])
		}
	})
	c.Ledger.FindNewCluster(s.Run)
	remembered := c.Ledger
	c.useLedger()
	if err := preflight.Outdated(s.Run, s.PKI); errors.Is(err, pki.ErrOutdated) {
		c.Workstation.Outdated, c.Workstation.OutdatedHint = err.Error(), hint.Of(err)
	}
	c.listMembers()
	if o.Compare {
		c.awaitFirstBackup(ctx)
	}
	c.backup()
	var more sync.WaitGroup
	more.Go(func() { c.findClosedPorts(ctx) })
	more.Go(func() { c.findLeftBehind(ctx) })
	more.Go(func() { c.findOutsiders(ctx) })
	if o.Compare && !o.NoHashes {
		more.Go(func() { c.compareKeys(ctx) })
	}
	more.Wait()
	c.Undecided = o.Undecided
	c.Result.Findings = diagnosis.Of(c.Observation)
	if o.Tools != nil || !o.Undecided && c.needsSources() {
		c.readSources(ctx, o.Tools, remembered)
		c.Result.Findings = diagnosis.Of(c.Observation)
	}
	if o.Compare && c.findLargestConsumer(ctx, o.EtcdPrefix) {
		c.Result.Findings = diagnosis.Of(c.Observation)
	}
	c.Result.Findings = append(c.Result.Findings, diagnosis.OfAccess(s.PKI.Exposure(desired.Certificates(s.Cluster)), s.Cluster.PKI.External)...)
	return &c.Result
}

func (c *checkup) each(do func(i int, h *engine.Host)) {
	var all sync.WaitGroup
	for i, h := range c.hosts {
		all.Go(func() { do(i, h) })
	}
	all.Wait()
}
