package diagnosis

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"muster/provision/etcdclient"
	"muster/provision/internal/workstation"
)

// This file has the state of a member, as far as its own readings show it.

// Answer is what a member has said at its client port.
type Answer struct {
	View etcdclient.View
	// Expires is the end of the certificate that it has shown.
	Expires time.Time
	// Stuck says why it has told its status, but not its member list, which needs a quorum.
	Stuck string `json:",omitzero"`
	// OwnRoute reports that it was asked through its own host, as the steps of an operation do.
	OwnRoute bool `json:",omitzero"`
	// QuorumTime is how long it waits for a majority. It is measured only if it seems to reach SlowQuorum.
	QuorumTime time.Duration `json:",omitzero"`
	// Denied reports that authentication is on, and that muster's user may not read.
	Denied bool `json:",omitzero"`
}

// Led reports whether the member has answered with the help of a leader.
func (a Answer) Led() bool { return a.View.Leader != 0 && a.Stuck == "" }

// Metrics are those of a member that a finding can depend on.
type Metrics struct {
	Values map[string]float64
	// Release is that of musterd; empty for etcd.
	Release string `json:",omitzero"`
	// GrowthLimits describe the resources whose growth it refuses.
	GrowthLimits []string `json:",omitzero"`
	// ClusterVersion is the MAJOR.MINOR on which the members of an etcd have agreed.
	ClusterVersion string `json:",omitzero"`
	// Starved reports that the member is slow because it waits for a processor.
	Starved bool `json:",omitzero"`
}

// The metrics of etcd that both servers have. QuotaMetric is for etcd before 3.6, whose status lacks the quota.
const (
	HasLeaderMetric = "etcd_server_has_leader"
	IsLeaderMetric  = "etcd_server_is_leader"
	QuotaMetric     = "etcd_server_quota_backend_bytes"
)

// Contents is what a member has. It needs no quorum to tell that.
type Contents struct {
	ClusterID      string
	Revision, Keys int64
	Members        []workstation.Member
}

func hexID(id uint64) string { return strconv.FormatUint(id, 16) }

// view returns the status of the member, if it has told one.
func (h *Host) view() (_ etcdclient.View, answered bool) {
	answer, ok := h.Member.Get()
	return answer.View, ok && answer.View.MemberID != 0
}

// Answers reports whether the member has told its status at its client port.
func (h *Host) Answers() bool {
	_, answered := h.view()
	return answered
}

// AnsweredID returns the ID in that status; empty without one.
func (h *Host) AnsweredID() string {
	if v, answered := h.view(); answered {
		return hexID(v.MemberID)
	}
	return ""
}

// AnsweredCluster returns the ID of the cluster in that status; empty without one.
func (h *Host) AnsweredCluster() string {
	if v, answered := h.view(); answered {
		return hexID(v.ClusterID)
	}
	return ""
}

func isTrue(value bool) bool { return value }

// Serves reports whether the member is known to be part of a quorum, even with an alarm.
func (h *Host) Serves() bool {
	return h.Member.Is(func(a Answer) bool { return a.Led() && !a.View.Learner }) || h.Ready.Is(isTrue)
}

// leaderless reports a member that is known to run without a leader.
func (h *Host) leaderless() bool {
	byMetrics := h.Metrics.Is(func(m Metrics) bool {
		led, measured := m.Values[HasLeaderMetric]
		return measured && led == 0
	})
	v, answered := h.view()
	return !h.Serves() && (byMetrics || answered && v.Leader == 0)
}

// Unanswered reports that no reading of the member itself shows whether it serves.
func (h *Host) Unanswered() bool {
	if h.leaderless() || h.Ready.Present() {
		return false
	}
	return !h.Member.Known() || h.Ready.Failed()
}

// mute reports that its ports accept connections from its own host, and that none of them answers in time.
func (h *Host) mute() bool {
	return !h.OwnRoute.Failed() && h.Member.FailedFor(TimedOut) && h.Metrics.FailedFor(TimedOut)
}

// denied reports that authentication is on, and refuses muster's user.
func (h *Host) denied() bool {
	return h.Member.Is(func(a Answer) bool { return a.Denied }) || h.Member.FailedFor(Denied) || h.Hash.FailedFor(Denied)
}

// problem says why the member has not answered with the help of a leader; empty if it has.
func (h *Host) problem() string {
	text := h.Member.Reason()
	if answer, ok := h.Member.Get(); ok {
		text = answer.Stuck
	}
	if facts, ok := h.Facts.Get(); ok && text != "" && facts.Unit != "" {
		text += fmt.Sprintf(" (%s: %s)", facts.Unit, facts.Properties)
	}
	return text
}

// Revision returns the highest one that the member has told; 0 if it has told none.
func (h *Host) Revision() (revision int64) {
	if answer, ok := h.Member.Get(); ok {
		revision = answer.View.Revision
	}
	if history, ok := h.History.Get(); ok {
		revision = max(revision, history.Revision)
	}
	return revision
}

// Database is the size of the data of a member, in bytes.
type Database struct {
	// Quota is 0 if it is unknown.
	InUse, Quota int64
	// FileSize is set for etcd, whose quota also counts the free pages of its file.
	FileSize int64
}

// Counted returns the bytes that the server compares with its quota.
func (db Database) Counted() int64 { return max(db.InUse, db.FileSize) }

// Database returns false unless the member has answered.
func (h *Host) Database() (_ Database, known bool) {
	v, answered := h.view()
	if !answered {
		return Database{}, false
	}
	db := Database{InUse: v.DBInUse, Quota: v.Quota}
	hasMusterdData := h.Facts.Is(func(f Facts) bool { return f.MemberFile != "" })
	if metrics, ok := h.Metrics.Get(); ok && metrics.Release == "" && !hasMusterdData { // etcd
		db.FileSize, db.Quota = v.DBSize, cmp.Or(v.Quota, int64(metrics.Values[QuotaMetric]))
	}
	return db, true
}

// Alarm is one of etcd's, such as NOSPACE, about a member.
type Alarm struct{ Type, MemberID string }

// alarmText is the form in which the status of a member lists its alarms.
var alarmText = regexp.MustCompile(`^(?:memberID:(\d+) )?alarm:(\w+)`)

// Alarms returns those that the member has reported.
func (h *Host) Alarms() (alarms []Alarm) {
	v, answered := h.view()
	if !answered {
		return nil
	}
	for _, text := range v.Errors {
		if m := alarmText.FindStringSubmatch(text); m != nil {
			alarm := Alarm{Type: m[2], MemberID: "0"} // it may name no member
			if id, err := strconv.ParseUint(m[1], 10, 64); err == nil {
				alarm.MemberID = hexID(id)
			}
			alarms = append(alarms, alarm)
		}
	}
	return alarms
}

// SealID is the member ID in the alarm with which muster blocks writes. It spells muster.
const SealID = 0x6d7573746572
