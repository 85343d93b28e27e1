package provision

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"muster/provision/etcdclient"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
)

// Status is the state of a cluster as its members see it. Its JSON form is
// stable.
type Status struct {
	Cluster string `json:"cluster"`
	// ClusterID and Leader are hexadecimal, as etcd prints IDs; empty when
	// no member answered.
	ClusterID string         `json:"clusterID"`
	Leader    string         `json:"leader"`
	Healthy   bool           `json:"healthy"`
	Members   []MemberStatus `json:"members"`
	// Verdict is missing in the result of an operation.
	Verdict *Verdict `json:"verdict,omitempty"`
	// Findings are the causes and their fixes, in the order in which to act on them.
	Findings []Finding `json:"findings"`
	// Problem says why the cluster as a whole is not healthy.
	Problem string `json:"problem,omitempty"`
	// Backups is missing in the result of an operation.
	Backups *BackupStatus `json:"backups,omitempty"`
	// APIServers are the kube-apiservers that muster has found. They are missing in the result of an operation.
	APIServers []APIServerStatus `json:"apiServers,omitempty"`
	// Changes are those on the machines that the findings concern, the most likely cause first.
	Changes []MachineChange `json:"changes,omitempty"`
	// Operations are the last five that have changed hosts, the newest first. They are missing in the result of an operation.
	Operations []Operation `json:"operations,omitempty"`
}

// MachineChange is a difference on a machine since it last worked.
type MachineChange struct {
	Machine string `json:"machine"`
	// Since is when it last worked, and Time that of the change, if it is known. Both are by the clock of the machine.
	Since time.Time `json:"since"`
	Time  time.Time `json:"time,omitzero"`
	Kind  string    `json:"kind"`
	What  string    `json:"what"`
}

// APIServerStatus says which members a kube-apiserver uses.
type APIServerStatus struct {
	Machine string `json:"machine"`
	// StartedBy is "static pod", the name of a systemd unit, or empty.
	StartedBy string `json:"startedBy,omitempty"`
	// Ready is "yes", "no" or "unknown".
	Ready string `json:"ready"`
	// Members are the names of those in its list, and Others the remaining addresses there.
	Members []string `json:"members"`
	Others  []string `json:"others,omitempty"`
}

func apiServersOf(seen diagnosis.Evidence) (all []APIServerStatus) {
	for _, a := range seen.APIServers() {
		one := APIServerStatus{Machine: a.Machine, StartedBy: a.Unit, Ready: string(seen.Stores(a)), Members: append([]string{}, a.Members...), Others: a.Others}
		if a.Pod {
			one.StartedBy = "static pod"
		}
		if a.NoOverride {
			one.Ready = "no"
		}
		if one.Ready != "" {
			all = append(all, one)
		}
	}
	for _, m := range seen.APIServerHosts {
		if m.APIServers.Failed() {
			all = append(all, APIServerStatus{Machine: m.Name, Ready: "unknown", Members: []string{}})
		}
	}
	return all
}

// Verdict says whether clients can write now, and how many more members may fail.
type Verdict struct {
	// Writes is "yes", "no" or "unknown".
	Writes string `json:"writes"`
	// Kubernetes says in the same words whether a kube-apiserver can store. It is missing if muster knows none.
	Kubernetes string `json:"kubernetes,omitempty"`
	// Serving and MayFail count only the voters that are known to work.
	Voters  int    `json:"voters"`
	Serving int    `json:"serving"`
	MayFail int    `json:"mayFail"`
	Text    string `json:"text"`
}

// MemberStatus is one member of the inventory.
type MemberStatus struct {
	Name     string `json:"name"`
	ID       string `json:"id,omitempty"` // hexadecimal
	Endpoint string `json:"endpoint"`
	// Version is the version of etcd that clients see.
	Version string `json:"version,omitempty"`
	// ServerRelease is the release of the running musterd; empty for etcd, and if it is unknown.
	ServerRelease string `json:"serverRelease,omitempty"`
	Leader        bool   `json:"leader"`
	Learner       bool   `json:"learner"`
	// DBSize is in bytes.
	DBSize int64 `json:"dbSize"`
	// DBInUse is the part of it that counts for Quota; Quota is 0 if it is unknown.
	DBInUse int64 `json:"dbInUse,omitempty"`
	Quota   int64 `json:"quota,omitempty"`
	// DiskFree and DiskSize are those of the file system of the data, in bytes.
	DiskFree int64 `json:"diskFree,omitempty"`
	DiskSize int64 `json:"diskSize,omitempty"`
	// Release is that of the muster that has last verified the host.
	Release string `json:"release,omitempty"`
	// History is the origin of the data, as in archive.Span.Origin. It is empty for etcd, and for a
	// cluster that a release before 0.3.0 has created.
	History   string `json:"history,omitempty"`
	Revision  int64  `json:"revision,omitempty"`
	RaftTerm  uint64 `json:"raftTerm"`
	RaftIndex uint64 `json:"raftIndex"`
	Healthy   bool   `json:"healthy"`
	// Health is "ok", "degraded", "failing", "unknown", or "empty" for a new host. It is missing in the result of an operation.
	Health string `json:"health,omitempty"`
	// CertificateExpires is the end of the certificate the member serves
	// with; zero when it does not answer.
	CertificateExpires time.Time `json:"certificateExpires,omitzero"`
	// ValuesVerified is when the member has last read all of its values and found them intact. It is
	// zero before the first time, for etcd and releases before 0.6.0, and in the result of an operation.
	ValuesVerified time.Time `json:"valuesVerified,omitzero"`
	// RelaysTo is the ID of the member that answers the clients of this one, while this one is slow.
	RelaysTo string `json:"relaysTo,omitempty"`
	// Problem says why the member is not healthy.
	Problem string `json:"problem,omitempty"`
}

// lookTimeout bounds the questions to one member.
const lookTimeout = 5 * time.Second

// GetStatus asks every host and member of the inventory, and compares the data of the members. A
// host that is down is a finding, not an error: an error means that nothing could be asked.
func GetStatus(ctx context.Context, cluster *inventory.Cluster, o Options) (*Status, error) {
	o = o.withDefaults()
	s, err := begin("status", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	status, _, err := examine(ctx, s, o, reach(ctx, s.Run), false)
	return status, err
}

// examine is GetStatus for a run that has tried to connect to its hosts, and has left out none.
func examine(ctx context.Context, s *converge.State, o Options, unreachable []error, hasFacts bool) (*Status, *collector.Result, error) {
	pictures := s.Baselines.Start(ctx)
	found := s.Observer.ReadCluster(ctx, converge.ReadOptions{
		Unreachable: unreachable, HasFacts: hasFacts, Compare: true, APIServers: true, Fitness: true,
		NoHashes: o.Quick, EtcdPrefix: o.EtcdPrefix, NewKubernetes: o.NewKubernetes,
	})
	isInstalled := slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return shared.WasInstalled(h) || h.Facts.Record.Reclaimed() })
	mayBeInstalled := isInstalled || slices.ContainsFunc(found.Hosts, func(h diagnosis.Host) bool { return h.IsUnreachable() })
	isNew := !mayBeInstalled && found.OwnLedger().ClusterID == "" && len(found.Findings.Having(diagnosis.MayHaveExisted)) == 0
	if _, _, err := s.PKI.OpenClient(); err != nil && isNew {
		return nil, nil, err
	}
	s.Ledger.Remember(ctx, found)
	status := statusOf(s, found)
	for _, c := range pictures.Explain(ctx, found.Findings) {
		status.Changes = append(status.Changes, MachineChange{Machine: c.Machine, Since: c.Since, Kind: c.Kind, What: c.Text, Time: c.Time})
	}
	return status, found, nil
}

func statusOf(s *converge.State, found *collector.Result) *Status {
	status := blank(s)
	views := make([]etcdclient.View, len(s.Hosts))
	for i, state := range diagnosis.MemberStates(found.Evidence, found.Findings) {
		// A field of the report stays empty if its reading has failed; the findings name that.
		m, h := &status.Members[i], &found.Hosts[i]
		answer, facts, condition := h.Member.OrZero(), h.Facts.OrZero(), h.Condition.OrZero()
		views[i] = answer.View
		m.fill(answer.View)
		m.CertificateExpires, m.History, m.ServerRelease = answer.Expires, h.History.OrZero().History, h.Metrics.OrZero().Release
		m.DiskFree, m.DiskSize, m.Release = facts.Free, facts.DiskBytes, s.Hosts[i].Facts.Record.Release
		if db, known := h.Database(); known {
			m.DBInUse, m.Quota = db.Counted(), db.Quota
		}
		m.ValuesVerified, m.RelaysTo = condition.Verified, condition.RelaysTo
		m.Problem, m.Healthy, m.Health = state.Trouble, state.Trouble == "", string(state.Health)
	}
	status.summarize(views, found.Disagreement())
	status.Findings, status.APIServers = findingsOf(found.Findings), apiServersOf(found.Evidence)
	f, failed := found.Findings.First()
	if failed && status.Healthy { // the members alone do not show it
		status.Problem = f.What
	}
	status.Healthy = !failed
	v := diagnosis.VerdictOf(s.Cluster.Name, found.Evidence, found.Findings)
	status.Verdict = &Verdict{Writes: string(v.Writes), Kubernetes: string(v.Kubernetes), Voters: v.Voters, Serving: v.Serving, MayFail: v.MayFail, Text: v.Text}
	status.Operations = operationsOn(s.Hosts)
	status.Backups = backupStatusOf(found)
	status.Backups.addNewest(found)
	return &status
}

// verified is the status of a cluster that has just been verified. Later changes of its machines count from now.
func verified(ctx context.Context, r *converge.State) Status {
	r.Baselines.Keep(ctx)
	s := blank(r)
	views := make([]etcdclient.View, len(s.Members))
	for i, h := range slices.Concat(r.Hosts, r.Absent) {
		if r.Observer.Roster.Views[h.Name].MemberID == 0 {
			s.Members[i].Problem = "this operation has left out the host"
			continue
		}
		views[i] = r.Observer.Roster.Views[h.Name]
		s.Members[i].fill(views[i])
		s.Members[i].CertificateExpires = collector.Expiry(r.Desired.Bundle.Hosts[h.Name].Server.Cert)
	}
	s.readReleases(ctx, r)
	s.summarize(views, "")
	return s
}

func blank(r *converge.State) Status {
	hosts := slices.Concat(r.Hosts, r.Absent)
	s := Status{Cluster: r.Cluster.Name, Members: make([]MemberStatus, len(hosts)), Findings: []Finding{}}
	for i, h := range hosts {
		s.Members[i] = MemberStatus{Name: h.Name, Endpoint: h.Want.Member.ClientURL}
	}
	return s
}

// fill takes over what a member says about itself. The zero view is a member
// that has said nothing.
func (m *MemberStatus) fill(v etcdclient.View) {
	if v.MemberID == 0 {
		return
	}
	m.ID = hexID(v.MemberID)
	m.Version, m.DBSize, m.Learner = v.Version, v.DBSize, v.Learner
	m.DBInUse, m.Quota, m.Revision = v.DBInUse, v.Quota, v.Revision
	m.RaftTerm, m.RaftIndex = v.RaftTerm, v.RaftIndex
	m.Leader = v.Leader == v.MemberID
	m.Problem = diagnosis.Complaint(v.Errors, v.Leader != 0)
	m.Healthy = m.Problem == ""
}

// summarize sets the fields of the cluster from those of its members. The leader is that of the
// latest term: a member with a hanging disk may not have noticed the election.
func (s *Status) summarize(views []etcdclient.View, disagreement string) {
	var term uint64
	for _, v := range views {
		if v.MemberID != 0 {
			s.ClusterID = cmp.Or(s.ClusterID, hexID(v.ClusterID))
		}
		if v.Leader != 0 && v.RaftTerm >= term {
			s.Leader, term = hexID(v.Leader), v.RaftTerm
		}
	}
	healthy := 0
	for i := range s.Members {
		m := &s.Members[i]
		if m.Leader = m.Leader && m.ID == s.Leader; m.Healthy {
			healthy++
		}
	}
	s.Healthy, s.Problem = healthy == len(s.Members) && disagreement == "", disagreement
	switch {
	case s.ClusterID == "":
		s.Problem = "no member answers"
	case healthy == 0:
		s.Problem = "no member is healthy"
	}
}

func hexID(id uint64) string { return fmt.Sprintf("%x", id) }

// readReleases sets the release of each member that has answered.
func (s *Status) readReleases(ctx context.Context, r *converge.State) {
	var all sync.WaitGroup
	for i, h := range r.Hosts {
		if m := &s.Members[i]; m.ID != "" {
			all.Go(func() { m.ServerRelease = collector.ReadMetrics(ctx, collector.TargetHost(h)).OrZero().Release })
		}
	}
	all.Wait()
}
