package converge

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"muster/pki"
	"muster/provision/archive"
	"muster/provision/etcdclient"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/preflight"
)

// Observer reads the hosts and the members, and keeps what it has read last.
type Observer struct {
	*engine.Run
	pki      *pki.Store
	programs install.Programs
	members  *membership.Cluster
	copy     *Copy
	desired  *Desired

	// Roster is what the members said when they were last surveyed.
	Roster membership.Roster
	// Findings are the diagnosis of the cluster before it is surveyed; none for a new cluster.
	Findings diagnosis.Findings
	// Readings is the evidence that was read last; nil if there is none.
	Readings *collector.Result
}

// ReadOptions say how much is observed.
type ReadOptions struct {
	// Unreachable says, in the order of the hosts, why one is not connected. It may be nil.
	Unreachable []error
	// HasFacts says that the facts of the connected hosts are known.
	HasFacts bool
	// Earlier is as in collector.Options.
	Earlier *collector.Result
	// Compare is collector.Options.Thorough, with the hashes unless NoHashes is set.
	Compare, NoHashes bool
	// EtcdPrefix is as in keyusage.Options.
	EtcdPrefix string
	// Tools, unless nil, has the data directories and the backup store read in any case, for an
	// operation that rebuilds the cluster. That operation tidies up after the tools.
	Tools *datasource.Reader
	// SkipDataSources never reads them.
	SkipDataSources bool
	// APIServers also reads the kube-apiservers.
	APIServers bool
	// NewKubernetes accepts the Kubernetes that the cluster has now.
	NewKubernetes bool
	// Fitness also examines the hosts as apply does, for a command that has no preflight.
	Fitness bool
}

// ReadCluster reads the hosts of an operation, including those that it leaves out, and sets s.Readings.
func (s *Observer) ReadCluster(ctx context.Context, o ReadOptions) *collector.Result {
	hosts := slices.Concat(s.Hosts, s.Absent)
	failed := make([]error, len(hosts))
	copy(failed, o.Unreachable)
	var all sync.WaitGroup
	for i, h := range hosts {
		if failed[i] == nil && h.Remote != nil && !o.HasFacts {
			all.Go(func() { failed[i] = ReadFactsWithoutBinaries(ctx, h) })
		}
	}
	all.Wait()
	s.copy.Find()
	owner := collector.TargetOf(s.Run).Owner()
	for _, h := range s.Hosts {
		h.MarkRecord(owner.Record(collector.TargetHost(h)))
	}
	// The wanted state depends on the facts: on an adoption, a copy, the etcd in a pod. Without this, status would report
	// drift that plan does not see. Later readings of the same facts keep what a restore has changed in the wanted state.
	if newFacts := s.Readings == nil || !o.HasFacts; newFacts {
		if err := s.desired.Update(); err != nil {
			s.Log.Debug("determine the wanted state", "error", err)
		}
	}
	cluster := collector.TargetOf(s.Run)
	for i, err := range failed {
		if err != nil {
			cluster.Hosts[i].Remote, cluster.Hosts[i].Err = nil, err
		}
	}
	if o.Fitness {
		s.examineFitness(cluster)
	}
	if o.APIServers {
		cluster.Callers = APIServerHosts(s.Run)
	}
	own := &datasource.Reader{Unlocked: true}
	defer own.TidyAll(ctx, s.Run)
	seen, serving := collector.Read(ctx, cluster, o.forCollector(s, own))
	for i, h := range hosts {
		h.Serving = serving[i]
	}
	s.Log.Debug("read the cluster", "evidence", seen.Evidence)
	s.Readings = seen
	return seen
}

// examineFitness notes why apply would refuse each host that was read.
func (s *Observer) examineFitness(cluster collector.Target) {
	read := map[string]*collector.Host{}
	for i, h := range cluster.Hosts {
		if h.Remote != nil {
			read[h.Name] = &cluster.Hosts[i]
		}
	}
	found, err := preflight.Examiner{Run: s.Run, Store: s.pki}.Examine(s.Only(func(h *engine.Host) bool { return read[h.Name] != nil }),
		fitness()...)
	if err != nil { // only the CA can be unreadable, which has a finding
		s.Log.Debug("examine the hosts", "error", err)
		return
	}
	for _, p := range found.Problems {
		read[p.Host].Unfit = append(read[p.Host].Unfit,
			diagnosis.Finding{Where: p.Host, Code: diagnosis.Code(p.Code), What: p.Text, Remedy: p.Hint})
	}
}

func (o ReadOptions) forCollector(s *Observer, own *datasource.Reader) collector.Options {
	read := collector.Options{
		PKI: s.pki, IsCopy: s.copy.Is, Spared: s.copy.BackupBelongsToOriginal(), Thorough: o.Compare, Hashes: o.Compare &&
			!o.NoHashes, EtcdPrefix: o.EtcdPrefix,
		Inspects: o.APIServers, NewKubernetes: o.NewKubernetes, Earlier: o.Earlier,
		Rebuilding: o.Tools != nil, Salvaging: diagnosis.Verb(s.Operation) == diagnosis.Recover,
		Note: func(text string) { s.Report(engine.Note, "compare keys", "", text) },
	}
	if err := preflight.Outdated(s.Run, s.pki); errors.Is(err, pki.ErrOutdated) {
		read.Outdated = err
	}
	if !o.SkipDataSources {
		read.Tools = tools{s, cmp.Or(o.Tools, own)}
	}
	return read
}

// Sources returns the part of the state with which package datasource reads data directories and backups.
func (s *Observer) Sources() *datasource.Run {
	return &datasource.Run{Run: s.Run, Programs: s.programs, Members: s.members, Roster: s.Roster, Spared: s.copy.BackupBelongsToOriginal()}
}

// tools implements collector.Tools.
type tools struct {
	s      *Observer
	reader *datasource.Reader
}

func (t tools) Spans(ctx context.Context) ([]archive.Span, error) {
	return datasource.Spans(ctx, t.s.Sources(), t.reader)
}

// inspectTimeout allows for a large store. The upload of musterd does not count.
const inspectTimeout = 10 * time.Minute

func (t tools) Inspect(ctx context.Context, name string) (diagnosis.Data, error) {
	hosts := slices.Concat(t.s.Hosts, t.s.Absent)
	h := hosts[slices.IndexFunc(hosts, func(h *engine.Host) bool { return h.Name == name })]
	ctx, cancel := h.WhileProgressing(ctx, inspectTimeout)
	defer cancel()
	found, err := t.reader.Inspect(ctx, t.s.Sources(), h)
	if errors.Is(err, datasource.ErrUnreadable) {
		return diagnosis.Data{Unusable: err.Error()}, nil
	}
	return diagnosis.Data{Found: found}, err
}

// APIServerHosts returns the machines of a run on which a kube-apiserver is expected.
func APIServerHosts(r *engine.Run) (callers []collector.APIServerHost) {
	for _, h := range kube.Machines(r) {
		callers = append(callers, kube.APIServerHost(r, h))
	}
	return callers
}

// ReadInitialMembers reads what shows whether the members of some hosts have ever had a leader.
func (s *Observer) ReadInitialMembers(ctx context.Context, names []string) diagnosis.Evidence {
	reader := &datasource.Reader{Unlocked: true}
	defer reader.TidyAll(ctx, s.Run)
	return collector.ReadInitialMembers(ctx, s.Cluster, names, tools{s, reader})
}

// ConnectMembers begins new connections to the members, whose handshakes then take no time of their own.
// The survey finds and reports all failures.
func (s *Observer) ConnectMembers(ctx context.Context) {
	ca, pair, err := s.pki.OpenClient()
	if err != nil {
		return
	}
	config, err := etcdclient.TLS(ca, pair)
	if err != nil {
		return
	}
	for _, h := range s.Hosts {
		members := connpool.Through(h.Remote)
		members.Reset()                                                 // the operator may have taken long to answer
		go members.Reach(ctx, h.Serving.ClientURL, config, time.Second) //nolint:errcheck // see above
	}
}

// Ask determines the roster from the members of some hosts. It asks those whose answer is not in Readings.
func (s *Observer) Ask(ctx context.Context, hosts []*engine.Host) error {
	c, err := s.members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	known := map[string]etcdclient.View{}
	for _, h := range hosts {
		if answer := s.Readings.Of(h.Name).Member.OrZero(); answer.Led() && answer.OwnRoute {
			known[h.Name] = answer.View
		}
	}
	s.Roster = c.Ask(ctx, hosts, known)
	return nil
}

// isRestored reports whether the members come from a restore that has not ended.
func (s *Observer) isRestored() bool {
	state := collector.TargetOf(s.Run).Phase()
	return slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return h.Facts.Restoring.Snapshot != "" && !state.IsOutdated(h.Facts) })
}

// hadData reports whether a listed member has had data. One that a restore has created has, even if it has never started.
func (s *Observer) hadData(h *engine.Host, l planning.Listed) bool {
	return len(l.ClientURLs) > 0 || (l.Name != "" && s.isRestored() && !h.Facts.Restoring.Moved)
}
