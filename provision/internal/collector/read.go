package collector

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"sync"
	"time"

	"muster/pki"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// Target is the cluster to read.
type Target struct {
	Cluster *inventory.Cluster
	Hosts   []Host
	// Callers are read only for a command that reports on them.
	Callers []APIServerHost
}

// Host is what an operation knows of a host.
type Host struct {
	Name string
	Want desired.Host
	// Remote is nil, and Err says why, if the host is not connected or its facts are unknown.
	Remote *remote.Host
	Err    error
	Facts  actual.Facts
	// Serving is where its member is asked.
	Serving    desired.Member
	ClientPort int
	// NewDataDir is that of the inventory, while the data is still in that of Want.
	NewDataDir string
	// Unfit are the problems for which apply would refuse the host, if it was examined for them.
	Unfit diagnosis.Findings
}

func (h *Host) unit() desired.Unit { return h.Want.Units[0] }

// Options say how much is read.
type Options struct {
	PKI *pki.Store
	// Outdated says how the hosts are ahead of the certificate directory; nil if they are not.
	Outdated error
	// IsCopy reports a cluster that was restored beside its original, and Spared that its backup place is the original's.
	IsCopy, Spared bool
	// Thorough waits until a new leader has read the continuous backup, and finds what fills a quota that
	// is almost full. EtcdPrefix is as in keyusage.Options.
	Thorough   bool
	EtcdPrefix string
	// Inspects is set for status and doctor. NewKubernetes gives up the Kubernetes in the ledger.
	Inspects, NewKubernetes bool
	// Hashes has the members hash their keys, which reads all of their data.
	Hashes bool
	// Tools read data directories and the backup store. Without them no source is chosen.
	Tools Tools
	// Rebuilding uses the tools in any case, and Salvaging also for the members that serve.
	Rebuilding, Salvaging bool
	// Earlier, unless nil, is a recent reading of the same hosts, which stands in for theirs.
	Earlier *Result
	// Note tells the operator of a long wait.
	Note func(text string)
}

// reader is one reading of a cluster in progress.
type reader struct {
	diagnosis.Evidence
	o       Options
	cluster *inventory.Cluster
	hosts   []*Host
	// client is nil if the members cannot be asked.
	client *tls.Config
}

func newReader(s Target) *reader {
	c := &reader{cluster: s.Cluster, Evidence: diagnosis.Evidence{Now: time.Now()}}
	for _, h := range s.Hosts {
		want := h.Want.Member
		c.hosts = append(c.hosts, &h)
		c.Hosts = append(c.Hosts, diagnosis.Host{Name: h.Name, DataDir: want.DataDir, PeerURL: want.PeerURL, ClientURL: want.ClientURL})
	}
	return c
}

// Read reads a cluster. It also returns, for each host, the addresses at which its member may be asked:
// those in the unit of a clone lead to another machine.
func Read(ctx context.Context, s Target, o Options) (_ *Result, serving []desired.Member) {
	c := newReader(s)
	c.o = o
	c.readWorkstation(s)
	if o.Earlier != nil { // the ledger has a later revision by now, so the members would seem to be rolled back
		c.Ledger = o.Earlier.Evidence.Ledger
	}
	var machines []diagnosis.APIServerHost
	var configs []encryptionConfigs
	var readingMachines sync.WaitGroup
	readingMachines.Go(func() {
		machines, configs = readAPIServers(ctx, ControlPlane{Cluster: s.Cluster, PKI: o.PKI, IsCopy: o.IsCopy}, s.Callers)
	})
	owner, unfinished := s.owner(c.Ledger.OrZero()), s.Phase()
	c.each(func(h *Host, to *diagnosis.Host) {
		to.Facts, to.FailedChecks = readingOf(c.factsOf(h, owner, unfinished)), failedChecks(h)
	})
	c.each(func(h *Host, to *diagnosis.Host) {
		if earlier := o.Earlier.Of(h.Name); earlier.Name != "" && h.Remote != nil {
			if *to = *earlier; to.UploadStatus.Asked() { // only an inspection looks at the location
				to.UploadStatus = ReadSent(ctx, c.cluster, *h, o.Inspects)
			}
			return
		}
		if h.Remote != nil {
			to.Clone = readingOf(c.cloneOf(ctx, h))
		}
		together(func() { c.readMember(ctx, h, to) }, func() { c.readUnits(ctx, h, to) })
	})
	if o.Thorough {
		c.awaitFirstBackup(ctx)
	}
	seen := c.copyOfEvidence()
	together(
		func() { c.findClosedPorts(ctx, seen) },
		func() { c.findFormer(ctx, seen) },
		func() { c.findUnlisted(ctx, seen); c.confirmContacts(ctx, seen) },
		func() { c.compareKeys(ctx, seen) },
		func() {
			if o.Inspects {
				c.readBackupDirs(ctx)
			}
		},
	)
	c.readSurplus(ctx, seen)
	found := diagnosis.Of(c.Evidence)
	if o.Tools != nil && (o.Rebuilding || c.needsSources(found)) {
		c.readSources(ctx, found)
		found = diagnosis.Of(c.Evidence)
	}
	if o.Thorough {
		c.findLargestConsumer(ctx, found)
	}
	for _, h := range c.hosts {
		serving = append(serving, h.Serving)
	}
	readingMachines.Wait()
	c.APIServerHosts = machines
	c.readObjects(ctx, configs)
	c.readHeld(ctx)
	return resultOf(c.Evidence), serving
}

// copyOfEvidence is for readings that run at the same time, and depend on the earlier ones.
func (c *reader) copyOfEvidence() diagnosis.Evidence {
	e := c.Evidence
	e.Hosts = slices.Clone(e.Hosts)
	return e
}

// ReadServing reads only which members serve. It needs no certificate, and takes all hosts for voters.
func ReadServing(ctx context.Context, s Target) diagnosis.Evidence {
	c := newReader(s)
	c.each(func(h *Host, to *diagnosis.Host) {
		if to.Facts = readingOf(diagnosis.Facts{}, h.Err); h.Remote == nil {
			return
		}
		to.Member = readingOf(diagnosis.Answer{}, cmp.Or(through(h).listens(ctx, h.Serving.ClientURL), errors.New("it does not answer")))
		to.Metrics, to.Condition = ReadMetrics(ctx, *h), readCondition(ctx, h)
		readReady(ctx, h, to)
	})
	c.confirmContacts(ctx, c.Evidence)
	return c.Evidence
}

func (c *reader) each(do func(h *Host, to *diagnosis.Host)) {
	var all sync.WaitGroup
	for i, h := range c.hosts {
		all.Go(func() { do(h, &c.Hosts[i]) })
	}
	all.Wait()
}

// anyHost returns a connected host, or nil.
func (c *reader) anyHost(but *Host) *Host {
	for _, h := range c.hosts {
		if h.Remote != nil && h != but {
			return h
		}
	}
	return nil
}

// ReadInitialMembers reads the ledger and the data directories of some hosts, for diagnosis.Clear.
func ReadInitialMembers(ctx context.Context, cluster *inventory.Cluster, names []string, tools Tools) diagnosis.Evidence {
	e := diagnosis.Evidence{Ledger: ReadLedger(cluster), Hosts: make([]diagnosis.Host, len(names))}
	var all sync.WaitGroup
	for i, name := range names {
		all.Go(func() {
			e.Hosts[i] = diagnosis.Host{Name: name, Facts: readingOf(diagnosis.Facts{}, nil), Data: readingOf(tools.Inspect(ctx, name))}
		})
	}
	all.Wait()
	return e
}
