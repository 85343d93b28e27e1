package collector

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"

	"muster/provision/internal/diagnosis"
)

// observe combines the readings. A failed one leaves its fields zero, and is listed as a gap.
func (e Evidence) observe() *Result {
	r := &Result{Evidence: e}
	r.Now, r.Undecided, r.Dependents = e.Now, e.Setup.Undecided, e.Dependents
	r.Use, r.Partial, r.Stacked = e.Use, e.Setup.Partial, e.Setup.Stacked
	for _, h := range e.Hosts {
		r.Hosts = append(r.Hosts, e.host(h))
	}
	for _, c := range e.Callers {
		r.APIServers = append(r.APIServers, c.APIServers.Value...)
		r.StaticPods = append(r.StaticPods, c.StaticPods.Value...)
		if c.Endpoint.State == Present {
			r.KubeEndpoints = append(r.KubeEndpoints, c.Endpoint.Value)
		}
		r.KubernetesKeys = append(r.KubernetesKeys, c.Keys.Value...)
	}
	r.Snapshots = e.snapshots(HostReadings.earlierSnapshots)
	r.useWorkstation()
	r.useHeld()
	r.listMembers()
	r.useBackup()
	r.useOtherMembers()
	if e.Original.State == Present {
		r.Original = &e.Original.Value
	}
	r.CountTimedOut = timeout.MatchString(e.Largest.Error)
	if e.Largest.State == Present {
		r.Largest = &e.Largest.Value
	}
	r.listGaps()
	return r
}

func gap[T any](r *Result, where string, topic diagnosis.Topic, of Reading[T]) {
	if of.State == Failed {
		r.Gaps = append(r.Gaps, diagnosis.Gap{Where: where, Topic: topic, Error: of.Error, Hint: of.Hint})
	}
}

func (r *Result) listGaps() {
	e := r.Evidence
	for i, h := range e.Hosts {
		gap(r, h.Name, diagnosis.HostState, h.Facts)
		gap(r, h.Name, diagnosis.FormerAddress, h.Clone)
		gap(r, h.Name, diagnosis.MemberState, h.Member)
		gap(r, h.Name, diagnosis.OwnRoute, h.OwnRoute)
		// The metrics port of a member that is known to be down is no further news.
		if m := r.Hosts[i].Member; h.Member.State != Absent || m.Serves || m.Unknown {
			gap(r, h.Name, diagnosis.MemberMetrics, h.Metrics)
			gap(r, h.Name, diagnosis.MemberHistory, h.History)
			gap(r, h.Name, diagnosis.MemberCondition, h.Condition)
		}
		gap(r, h.Name, diagnosis.Readiness, h.Ready)
		gap(r, h.Name, diagnosis.MemberContents, h.Contents)
		gap(r, h.Name, diagnosis.KeyHash, h.Hash)
		gap(r, h.Name, diagnosis.MemberLog, h.Log)
		gap(r, h.Name, diagnosis.UnitSettings, h.Settings)
		gap(r, h.Name, diagnosis.StartTrial, h.Trial)
		gap(r, h.Name, diagnosis.OtherLogs, h.Witness)
		gap(r, h.Name, diagnosis.PeerPorts, h.Closed)
		gap(r, h.Name, diagnosis.SnapshotTimer, h.SnapshotLog)
		gap(r, h.Name, diagnosis.SnapshotUpload, h.Sent)
		gap(r, h.Name, diagnosis.HostSnapshots, h.Scheduled)
		gap(r, h.Name, diagnosis.BackupDirectory, h.BackupDir)
		gap(r, h.Name, diagnosis.DataDirectory, h.Data)
	}
	for _, c := range e.Callers {
		gap(r, c.Name, diagnosis.KubeAPIServer, c.APIServers)
		gap(r, c.Name, diagnosis.StaticPods, c.StaticPods)
		gap(r, c.Name, diagnosis.ControlPlaneEndpoint, c.Endpoint)
		gap(r, c.Name, diagnosis.ControlPlaneKeys, c.Keys)
	}
	gap(r, diagnosis.Cluster, diagnosis.Certificates, e.Certificates)
	gap(r, diagnosis.Cluster, diagnosis.Copies, e.Copies)
	gap(r, diagnosis.Cluster, diagnosis.KubernetesObjects, e.Use)
	if e.Ledger.Value.Kubernetes.Created != 0 {
		gap(r, diagnosis.Cluster, diagnosis.HeldObjects, e.Held)
	}
	gap(r, diagnosis.Cluster, diagnosis.Ledger, e.Ledger)
	gap(r, diagnosis.Cluster, diagnosis.LocalSnapshots, e.Snapshots)
	gap(r, diagnosis.Cluster, diagnosis.Store, e.Store)
	gap(r, diagnosis.Cluster, diagnosis.FormerMachines, e.Original)
	for _, m := range e.Outsiders {
		if contact := e.contact(m.ID); !contact.Heard && contact.Silent == 0 {
			gap(r, diagnosis.Cluster, diagnosis.OtherMember, m.Led)
		}
	}
	for _, m := range e.Former {
		m.Runs.Hint = cmp.Or(m.Runs.Hint, "if "+m.ClientURL+" is still the former machine of "+m.Name+", turn it off")
		gap(r, diagnosis.Cluster, diagnosis.FormerMember, m.Runs)
	}
}

func (e Evidence) host(of HostReadings) diagnosis.Host {
	h := of.Facts.Value
	h.Name, h.DataDir, h.PeerURL, h.ClientURL, h.Member = of.Name, of.DataDir, of.PeerURL, of.ClientURL, e.member(of)
	if of.Facts.State != Present {
		h.Unreachable, h.UnreachableHint, h.NoLogin = of.Facts.Error, of.Facts.Hint, of.Facts.NoLogin
		return h
	}
	h.CloneOf, h.Closed, h.Settings = of.Clone.Value, of.Closed.Value, of.Settings.Value.Settings
	h.Log, h.Crash, h.Starting = of.Log.Value.Lines, of.Log.Value.Crash, of.Log.Value.Starting
	h.Trial, h.Witness, h.Run = of.Trial, of.Witness.Value, of.Log.Value.Run
	h.Surroundings, h.Paths, h.Surplus = of.Settings.Value.Surroundings, of.Paths, of.Surplus
	if program := of.Log.Value.MissingProgram; program != "" { // no restart can help it
		h.Installed, h.Started, h.UnitState = false, false, "without its binary "+program
	}
	h.SnapshotLog = of.SnapshotLog.Value
	h.Data, h.DataError, h.BackupDir = of.Data.Value.Found, of.Data.Value.Unusable, of.BackupDir
	return h
}

func (h *HostReadings) serves() bool {
	return h.Member.Value.Led() && !h.Member.Value.View.Learner || h.Ready.Value
}

func (e Evidence) member(h HostReadings) diagnosis.Member {
	answer, told, metrics := h.Member.Value, h.History.Value, h.Metrics.Value
	m := diagnosis.Member{
		Serves: h.serves(), Untrusted: h.Untrusted, Problem: cmp.Or(answer.Stuck, h.Member.Error), GrowthLimits: metrics.GrowthLimits,
		History: told.History, Conflicts: told.Conflicts, Lineage: told.Lineage, Revision: max(answer.View.Revision, told.Revision),
		Hash: h.Hash.Value, HashError: h.Hash.Error, Starved: metrics.Starved,
		Denied: answer.Denied || isDenial(h.Member.Error) || isDenial(h.Hash.Error),
	}
	if facts := h.Facts.Value; m.Problem != "" && facts.Unit != "" {
		m.Problem += fmt.Sprintf(" (%s: %s)", facts.Unit, facts.Properties)
	}
	if h.History.State == Failed {
		m.HistoryError = h.History.Error
	}
	if v := answer.View; v.MemberID != 0 {
		m.ID, m.ClusterID = hexID(v.MemberID), hexID(v.ClusterID)
		m.InUse, m.Quota, m.Alarms = v.DBInUse, v.Quota, alarmsIn(v.Errors)
		if h.Metrics.State == Present && metrics.Release == "" && h.Facts.Value.MemberFile == "" { // etcd
			m.FileSize, m.Quota = v.DBSize, cmp.Or(v.Quota, int64(metrics.Values[quotaBytes]))
		}
		m.QuorumTime = answer.QuorumTime
		m.Complaint = diagnosis.Complaint(v.Errors, v.Leader != 0)
	}
	m.Mute = h.OwnRoute.State != Failed && timeout.MatchString(h.Member.Error) && timeout.MatchString(h.Metrics.Error)
	led, measured := metrics.Values[hasLeader]
	m.Leaderless = !m.Serves && (measured && led == 0 || m.ID != "" && answer.View.Leader == 0)
	m.Unknown = !m.Leaderless && h.Ready.State != Present && (h.Member.State == Failed || h.Member.State == NotAsked || h.Ready.State == Failed)
	m.Condition = e.contact(cmp.Or(m.ID, e.listedID(h), h.Facts.Value.MemberID))
	own := h.Condition.Value
	m.Damage, m.Verified, m.CheckSkipped = own.Damage, own.Verified, own.CheckSkipped
	m.Clients = own.Clients
	m.Copied, m.Undecided = own.Copied || h.Condition.State == Failed, own.Undecided
	if m.Pending = own.DiskPending; own.SyncSamples >= enoughSyncs {
		m.Sync, m.ProcessorWait = own.Sync, own.ProcessorWait
	}
	for _, at := range own.LeaderChanges {
		if own.Now.Sub(at) < diagnosis.ElectionWindow {
			m.Elections++
		}
	}
	return m
}

var timeout = regexp.MustCompile(`no answer within|deadline exceeded|Timeout exceeded|handshake timeout`)

// enoughSyncs keeps a single slow sync of an idle member from being a finding.
const enoughSyncs = 5

// contact returns what a serving leader knows of a member.
func (e *Evidence) contact(id string) (c diagnosis.Condition) {
	for i := range e.Hosts {
		for _, peer := range e.Hosts[i].Condition.Value.Peers {
			if peer.Member != id || !e.Hosts[i].serves() {
				continue
			}
			if c.Heard, c.Lag = peer.SinceContact < recentContact, peer.Behind; peer.SinceContact >= lostContact {
				c.Silent = peer.SinceContact
			}
		}
	}
	return c
}

var alarmText = regexp.MustCompile(`^(?:memberID:(\d+) )?alarm:(\w+)`)

func alarmsIn(texts []string) (alarms []diagnosis.Alarm) {
	for _, text := range texts {
		if m := alarmText.FindStringSubmatch(text); m != nil {
			alarm := diagnosis.Alarm{Type: m[2], MemberID: "0"} // it may name no member
			if id, err := strconv.ParseUint(m[1], 10, 64); err == nil {
				alarm.MemberID = hexID(id)
			}
			alarms = append(alarms, alarm)
		}
	}
	return alarms
}
