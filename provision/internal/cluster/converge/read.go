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
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/preflight"
)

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
func (s *State) ReadCluster(ctx context.Context, o ReadOptions) *collector.Result {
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
	s.FindCopy()
	owner := collector.TargetOf(s.Run).Owner()
	for _, h := range s.Hosts {
		h.MarkRecord(owner.Record(collector.TargetHost(h)))
	}
	// The wanted state depends on the facts: on an adoption, a copy, the etcd in a pod. Without this, status would report
	// drift that plan does not see. Later readings of the same facts keep what a restore has changed in the wanted state.
	if newFacts := s.Readings == nil || !o.HasFacts; newFacts {
		if err := s.UpdateWant(); err != nil {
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
func (s *State) examineFitness(cluster collector.Target) {
	read := map[string]*collector.Host{}
	for i, h := range cluster.Hosts {
		if h.Remote != nil {
			read[h.Name] = &cluster.Hosts[i]
		}
	}
	found, err := preflight.Examiner{Run: s.Run, Store: s.PKI}.Examine(s.Only(func(h *engine.Host) bool { return read[h.Name] != nil }),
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

func (o ReadOptions) forCollector(s *State, own *datasource.Reader) collector.Options {
	read := collector.Options{
		PKI: s.PKI, IsCopy: s.Copy.Is, Spared: s.BackupBelongsToOriginal(), Thorough: o.Compare, Hashes: o.Compare &&
			!o.NoHashes, EtcdPrefix: o.EtcdPrefix,
		Inspects: o.APIServers, NewKubernetes: o.NewKubernetes, Earlier: o.Earlier,
		Rebuilding: o.Tools != nil, Salvaging: diagnosis.Verb(s.Operation) == diagnosis.Recover,
		Note: func(text string) { s.Report(engine.Note, "compare keys", "", text) },
	}
	if err := preflight.Outdated(s.Run, s.PKI); errors.Is(err, pki.ErrOutdated) {
		read.Outdated = err
	}
	if !o.SkipDataSources {
		read.Tools = tools{s, cmp.Or(o.Tools, own)}
	}
	return read
}

// Sources returns the part of the state with which package datasource reads data directories and backups.
func (s *State) Sources() *datasource.Run {
	return &datasource.Run{Run: s.Run, Programs: s.Programs, Members: s.Members, Roster: s.Roster, Spared: s.BackupBelongsToOriginal()}
}

// tools implements collector.Tools.
type tools struct {
	s      *State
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

// CheckHosts refuses to rebuild a cluster on hosts that belong to another one, or with an inventory
// that is older than the cluster.
func (s *State) CheckHosts(r *collector.Result) error {
	found, err := preflight.Examiner{Run: s.Run, Store: s.PKI}.Examine(s.Hosts,
		preflight.AsRoot(preflight.Mounted, preflight.OwnData, preflight.Record, preflight.Resumable, preflight.StoreKeys))
	if err != nil {
		return err
	}
	if f, blocks := r.Findings.With(diagnosis.MembersDiffer).Blocking(); blocks {
		found.AddFinding(f)
	}
	return found.OrNil()
}

// APIServerHosts returns the machines of a run on which a kube-apiserver is expected.
func APIServerHosts(r *engine.Run) (callers []collector.APIServerHost) {
	for _, h := range kube.Machines(r) {
		callers = append(callers, kube.APIServerHost(r, h))
	}
	return callers
}

// ReadInitialMembers reads what shows whether the members of some hosts have ever had a leader.
func (s *State) ReadInitialMembers(ctx context.Context, names []string) diagnosis.Evidence {
	reader := &datasource.Reader{Unlocked: true}
	defer reader.TidyAll(ctx, s.Run)
	return collector.ReadInitialMembers(ctx, s.Cluster, names, tools{s, reader})
}
