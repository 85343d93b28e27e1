package report

import "time"

// ConditionPath is the route of Condition on the metrics port and the client port.
const ConditionPath = "/condition"

// StoreVerified is the metric of Condition.Verified.
const StoreVerified = "muster_store_verified_timestamp_seconds"

// Condition is what a member knows about its speed. It comes from memory, so the member answers
// without disk and leader, and knows nothing from before Started. IDs are hexadecimal, times are of
// the member's clock, and durations are nanoseconds in JSON.
type Condition struct {
	Member  string `json:"member"`
	Cluster string `json:"cluster"`
	// Leader is empty while the member knows none.
	Leader  string    `json:"leader"`
	Now     time.Time `json:"now"`
	Started time.Time `json:"started"`
	// Sync is the median duration of the latest syncs of the raft log, and SyncSamples their
	// number: at most 32 of the last minute, or 5 while the member is much slower than the others.
	// An idle member has none.
	Sync        time.Duration `json:"sync"`
	SyncSamples int           `json:"syncSamples"`
	// DiskPending is the age of the oldest unfinished disk operation; 0 if there is none.
	DiskPending time.Duration `json:"diskPending"`
	// Peers are the other members. Only the leader lists them.
	Peers []PeerCondition `json:"peers,omitempty"`
	// LeaderChanges are the latest 100 of the last day, oldest first. The first leader that the
	// member finds after its start is no change.
	LeaderChanges []time.Time `json:"leaderChanges,omitempty"`
	// SlowPeriods are the latest 100 of the last day, oldest first.
	SlowPeriods []SlowPeriod `json:"slowPeriods,omitempty"`
	// Verified is the end of the last pass that has read all values, also from before Started. Damage names
	// the wrong value at which the running pass has stopped.
	Verified time.Time `json:"verified,omitzero"`
	Damage   string    `json:"damage,omitempty"`
	// BackupError says in one line why the leader's last attempt to write the continuous backup has
	// failed, and BackupHint how to correct that. Both are empty if it has not.
	BackupError string `json:"backupError,omitempty"`
	BackupHint  string `json:"backupHint,omitempty"`

	// Copied reports that the store has come from another member, and is not yet known to equal those of
	// the others. It does not count when the keys of members differ.
	Copied bool `json:"copied,omitempty"`
	// Undecided reports that the keys of members have differed, and no majority has agreed since.
	Undecided bool `json:"undecided,omitempty"`
	// RelaysTo is the member that answers the clients of this one, because this one is slow.
	RelaysTo string `json:"relaysTo,omitempty"`
	// ProcessorWait is about how long a write has lately waited for a processor. Sync includes such waits.
	ProcessorWait time.Duration `json:"processorWait,omitempty"`

	// CheckSkipped says why the member has given up its last check of its own data, and BackupCheckSkipped its last
	// check of the continuous backup. It tries both again.
	CheckSkipped       string `json:"checkSkipped,omitempty"`
	BackupCheckSkipped string `json:"backupCheckSkipped,omitempty"`

	// Clients has the certificates that are due, for each name and address of a client, and a few that end next.
	Clients []ClientCertificate `json:"clients,omitempty"`
	// Unparsable are the latest few clients whose certificates cannot be parsed.
	Unparsable []UnparsableCertificate `json:"unparsable,omitempty"`
}

// PeerCondition is the leader's view of another member.
type PeerCondition struct {
	Member string `json:"member"`
	// SinceContact is the time since the member's last answer, or since the leader's first message
	// if it has not answered.
	SinceContact time.Duration `json:"sinceContact"`
	// BehindEntries is the number of committed log entries that the member has not confirmed,
	// and Behind the age of the oldest one. Both are 0 if they are unknown.
	BehindEntries uint64        `json:"behindEntries"`
	Behind        time.Duration `json:"behind"`
}

// SlowCause is the reason for a SlowPeriod. Later releases may add values.
type SlowCause string

// The causes of slow periods.
const (
	SlowOwnDisk      SlowCause = "own disk"
	SlowPeer         SlowCause = "peer"
	SlowLargeRequest SlowCause = "large request"
	SlowNoLeader     SlowCause = "no leader"
	SlowUnknown      SlowCause = "unknown"
)

// SlowPeriod is a time in which requests to a member took longer than --warning-unary-request-duration.
type SlowPeriod struct {
	Begin time.Time `json:"begin"`
	// End is zero while the period lasts.
	End   time.Time `json:"end,omitzero"`
	Cause SlowCause `json:"cause"`
	// Peer is the member that SlowPeer refers to.
	Peer string `json:"peer,omitempty"`
	// Requests is the number of slow requests, and Longest the duration of the slowest.
	Requests int           `json:"requests"`
	Longest  time.Duration `json:"longest"`
}

// The log messages about a SlowPeriod. Both have the level warn.
const (
	SlowPeriodBegan = "slow period began"
	SlowPeriodEnded = "slow period ended"
)

// The attributes of both messages. They have the same SlowKeyBegin, and the later one has the final values.
const (
	SlowKeyBegin    = "begin" // RFC 3339
	SlowKeyEnd      = "end"   // RFC 3339; only in SlowPeriodEnded
	SlowKeyCause    = "cause"
	SlowKeyPeer     = "peer"     // only with SlowPeer
	SlowKeyRequests = "requests" // a number
	SlowKeyLongest  = "longest"  // for time.ParseDuration
)
