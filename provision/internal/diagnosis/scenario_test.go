package diagnosis

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/report"
	"muster/provision/archive"
	"muster/provision/base/reading"
	"muster/provision/etcdclient"
	"muster/provision/internal/catalog"
	"muster/provision/internal/workstation"
	"muster/provision/snapshot"
)

// scenario is evidence that a test changes field by field.
type scenario struct {
	Evidence
	machines []machine
	voters   []Voter
	dir      CertificateDir
	ledger   workstation.Ledger
	// backup is what the members that serve report of it.
	backup *Backup
}

// machine is a host of a scenario. A reading that the test does not set has the value of the field with its name.
type machine struct {
	Host
	Facts
	answer    Answer
	metrics   Metrics
	history   report.History
	condition report.Condition
	log       Log
	settings  Settings
	around    HostEnvironment
	isAway    bool
	// peer is what the leader knows of the member.
	peer *report.PeerCondition
}

type accident func(*scenario)

// healthy returns a cluster with the hosts a, b, c and so on. These are also the IDs of their members.
func healthy(n int) scenario {
	year := now.AddDate(1, 0, 0)
	s := scenario{
		Evidence: Evidence{Now: now, Setup: Setup{PKIDir: "pki", Inspects: true}},
		dir:      CertificateDir{CAs: []string{"ca"}, CAExpires: year, ClientExpires: year, CanSign: true},
		ledger:   workstation.Ledger{ClusterID: "c1", Lineage: text(upTo(90)), Reached: 90, RenewalRun: now},
	}
	for i := range n {
		name := string(rune('a' + i))
		url := "https://" + name + ":2380"
		s.voters = append(s.voters, Voter{name, url, true})
		s.machines = append(s.machines, machine{
			Host: Host{Name: name, DataDir: "/data", PeerURL: url, ClientURL: "https://" + name, Hash: reading.Value("1")},
			Facts: Facts{
				InstalledPeerURL: url, Unit: "musterd.service", UnitState: "active", Start: "start", Installed: true, Started: true, Running: true,
				ClusterID: "c1", MemberID: name, CA: "ca", CertificatesExpire: year, CAExpires: year,
				HasData: true, MemberFile: fmt.Sprintf(`{"cluster": "c1", "name": %q}`, name), Free: 10 << 30, DiskBytes: 20 << 30,
			},
			answer: Answer{View: etcdclient.View{
				ClusterID: 0xc1, MemberID: 0xa + uint64(i), Leader: 0xa, Revision: 100, DBInUse: 1 << 20, Quota: 2 << 30,
			}},
			metrics: Metrics{Release: "1.0.0"}, history: report.History{Lineage: upTo(100)},
		})
	}
	return s
}

func after(size int, accidents ...accident) Evidence {
	s := healthy(size)
	for _, happen := range accidents {
		happen(&s)
	}
	return s.evidence()
}

func orValue[T any](r Reading[T], value T) Reading[T] {
	if r.Asked() {
		return r
	}
	return reading.Value(value)
}

func (s scenario) evidence() Evidence {
	e := s.Evidence
	e.Certificates, e.Ledger = orValue(e.Certificates, s.dir), orValue(e.Ledger, s.ledger)
	var peers []report.PeerCondition
	for _, m := range s.machines {
		if m.peer != nil {
			peers = append(peers, *m.peer)
		}
	}
	for _, m := range s.machines {
		m.condition.Peers = peers
		e.Hosts = append(e.Hosts, s.hostOf(m))
	}
	if !e.Serves() && len(s.voters) > 0 { // a member without a quorum still names the voters
		history := report.History{Revision: 1}
		for _, v := range s.voters {
			history.Voters = append(history.Voters, report.Voter(v))
		}
		e.Hosts[0].History = reading.Value(history)
	}
	if b := s.backup; b != nil {
		e.Setup.BackupTo, e.Setup.BackupEvery, e.Store = cmp.Or(b.To, "s3://bucket"), b.Every, orValue(e.Store, b.Spans)
	}
	return e
}

func (s scenario) hostOf(m machine) Host {
	h := m.Host
	if m.isAway {
		return h
	}
	h.Facts, h.Log = orValue(h.Facts, m.Facts), orValue(h.Log, m.log)
	h.Settings, h.Environment = orValue(h.Settings, m.settings), orValue(h.Environment, m.around)
	for _, v := range s.voters {
		id, _ := strconv.ParseUint(v.Name, 16, 64)
		member := &etcdserverpb.Member{ID: id, Name: v.Name, PeerURLs: []string{v.PeerURL}, ClientURLs: []string{"https://" + v.Name}}
		if m.answer.Led() {
			m.answer.View.Members = append(m.answer.View.Members, member)
		}
	}
	if h.Member = orValue(h.Member, m.answer); h.Member.Absent() {
		return h
	}
	if b := s.backup; b != nil {
		m.metrics.Values = metricsOf(b)
		m.condition.BackupError, m.condition.BackupCheckSkipped = b.Error, b.CheckSkipped
	}
	h.Condition = orValue(h.Condition, m.condition)
	if h.Member.Present() {
		h.Metrics, h.History = orValue(h.Metrics, m.metrics), orValue(h.History, m.history)
	}
	return h
}

func metricsOf(b *Backup) map[string]float64 {
	values := map[string]float64{report.BackupMissing: float64(b.Missing)}
	for name, at := range map[string]time.Time{
		report.BackupComplete: b.Complete, report.BackupVerified: b.Verified, report.ProcessStart: b.Started,
		report.BackupObjectLost: b.ObjectLost,
	} {
		values[name] = float64(at.Unix())
	}
	for name, set := range map[string]bool{
		report.BackupSnapshotFailed: b.SnapshotFailed, report.BackupPruneFailed: b.PruneFailed,
		report.BackupDamaged: b.Damaged, report.BackupFailures: b.Failed,
	} {
		if set {
			values[name] = 1
		}
	}
	return values
}

func fail[T any](r *Reading[T], causes ...reading.Cause) {
	*r = reading.Without[T](reading.Because(errors.New("it has failed"), causes...))
}

// on changes the hosts whose names are in a text.
func on(names string, change func(*machine)) accident {
	return func(s *scenario) {
		for i := range s.machines {
			if strings.Contains(names, s.machines[i].Name) {
				change(&s.machines[i])
			}
		}
	}
}

func waits(h *machine) {
	h.answer.View.Leader, h.answer.View.Revision, h.answer.Stuck, h.Hash = 0, 0, "no leader", Reading[string]{}
}

func hasNoProcess(h *machine) {
	h.Running, h.Member, h.Hash = false, reading.Without[Answer](reading.Absent("no process listens")), Reading[string]{}
}

func exits(lines ...string) func(*machine) {
	return func(h *machine) { hasNoProcess(h); h.UnitState, h.log.Lines = "activating", lines }
}

func stops(h *machine)   { hasNoProcess(h); h.Started, h.UnitState = false, "inactive" }
func empties(h *machine) { exits()(h); h.HasData, h.MemberFile = false, "" }
func isNew(h *machine)   { hasNoProcess(h); h.Facts, h.PeerURL = Facts{}, "https://new" }

func silent(h *machine)     { fail(&h.Member, TimedOut); h.Hash = Reading[string]{} }
func refusesSSH(h *machine) { fail(&h.Host.Facts) }

func vanishes(h *machine) {
	h.Host, h.isAway = Host{Name: h.Name, PeerURL: h.PeerURL, ClientURL: h.ClientURL}, true
	fail(&h.Host.Facts, NoRoute)
}

// lastHeard lets the leader tell of the member.
func lastHeard(ago, lag time.Duration) func(*machine) {
	return func(h *machine) { h.peer = &report.PeerCondition{Member: h.Name, SinceContact: ago, Behind: lag} }
}

func syncs(took time.Duration) func(*machine) {
	return func(h *machine) { h.condition.Sync, h.condition.SyncSamples = took, 10 }
}

func hashes(hash string) func(*machine) { return func(h *machine) { h.Hash = reading.Value(hash) } }

func holds(l report.Lineage) func(*machine) {
	return func(h *machine) {
		h.Data = reading.Value(Data{Found: &report.Data{
			Cluster: "c1", Member: h.Name, Term: l.Tip().Number, Index: l.Tip().Last, Voters: 3, Votes: true, Lineage: text(l), Replayed: text(l),
		}})
	}
}

// setBackTo lets a member reach revision 100 again, with other writes.
func setBackTo(revision int64) func(*machine) {
	return func(h *machine) {
		h.history.Lineage = upTo(revision)
		h.history.Lineage.Terms = append(h.history.Lineage.Terms,
			report.Term{Number: 3, ID: 3, First: uint64(revision) + 1, Last: 101, Revision: 100})
	}
}

func alarm(kind string, id uint64) accident {
	return on("abc", func(h *machine) { h.answer.View.Errors = []string{fmt.Sprintf("memberID:%d alarm:%s", id, kind)} })
}

func backup(change func(*Backup)) accident {
	return func(s *scenario) {
		s.backup = &Backup{
			Every: 10 * time.Second, Complete: now.Add(-10 * time.Second), Verified: now.Add(-20 * time.Hour), Started: now.Add(-time.Hour),
			Spans: []archive.Span{spanOf("c1", upTo(90))},
		}
		change(s.backup)
	}
}

func storeIsDown(s *scenario) { fail(&s.Store) }

// sent is the newest hourly snapshot of an etcd in its backup location.
func sent(age time.Duration, failure string) accident {
	return func(s *scenario) {
		s.Setup.BackupTo, s.Setup.BackupEvery, s.Setup.SnapshotOnly = "s3://bucket", time.Hour, true
		s.machines[0].UploadStatus = reading.Value(report.Sent{Newest: now.Add(-age), Tried: now, Error: failure})
	}
}

func onWorkstation(saved snapshot.Manifest) Reading[[]catalog.Entry] {
	return reading.Value([]catalog.Entry{catalog.OfSnapshot(saved)})
}

func saves(path string) accident {
	return func(s *scenario) { s.Snapshots = onWorkstation(snapshot.Manifest{Path: path}) }
}

func forgets(s *scenario) { s.ledger = workstation.Ledger{} }

func certificates(change func(*CertificateDir)) accident { return func(s *scenario) { change(&s.dir) } }

func runs(servers ...APIServer) accident {
	return func(s *scenario) {
		for _, a := range servers {
			s.APIServerHosts = append(s.APIServerHosts, APIServerHost{Name: a.Machine, APIServers: reading.Value([]APIServer{a})})
		}
	}
}

func unreadAPIServer(name string) accident {
	return func(s *scenario) {
		s.APIServerHosts = append(s.APIServerHosts, APIServerHost{Name: name})
		fail(&s.APIServerHosts[len(s.APIServerHosts)-1].APIServers)
	}
}

func unlisted(name string, led bool) accident {
	return func(s *scenario) {
		s.Unlisted = append(s.Unlisted, UnlistedMember{Name: name, ID: name + "1", Led: reading.Value(led)})
	}
}

// etcdFile makes the member an etcd whose file takes a percentage of its quota.
func etcdFile(percent int64) func(*machine) {
	return func(h *machine) {
		h.metrics.Release, h.MemberFile, h.answer.View.DBSize = "", "", h.answer.View.Quota/100*percent
	}
}

func closed(route Route, to ...string) func(*machine) {
	return func(h *machine) {
		var paths []Path
		for _, name := range to {
			paths = append(paths, Path{To: name, Address: name + ":2380", Fault: Filtered, Route: route})
		}
		h.ClosedPaths = reading.Value(paths)
	}
}
