// Package collector reads hosts, members, backups and the workstation for package diagnosis. It
// writes only the marks of exec --rolling. Each reading is present, absent, failed or not asked, and its deadline follows
// the link to its host. The slow readings are taken only when a finding depends on them.
package collector

import (
	"time"

	"muster/kvserver/report"
	"muster/pki"
	"muster/provision/archive"
	"muster/provision/internal/catalog"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/workstation"
)

// Evidence is all that was read of a cluster. It is a plain value: the debug log has it as JSON, and
// tests replay it.
type Evidence struct {
	Now          time.Time
	Setup        Setup
	Hosts        []HostReadings
	Callers      []APIServerReadings         `json:",omitzero"`
	Certificates Reading[Certificates]       `json:",omitzero"`
	Copies       Reading[[]pki.Copy]         `json:",omitzero"`
	Ledger       Reading[workstation.Ledger] `json:",omitzero"`
	Snapshots    Reading[[]catalog.Entry]    `json:",omitzero"`
	Store        Reading[[]archive.Span]     `json:",omitzero"`
	Outsiders    []Outsider                  `json:",omitzero"`
	Former       []Former                    `json:",omitzero"`
	Original     Reading[diagnosis.Original] `json:",omitzero"`
	// Use is read with the Callers.
	Use  Reading[diagnosis.StoreUse] `json:",omitzero"`
	Held Reading[Held]               `json:",omitzero"`
	// Dependents are read only before a harmful step.
	Dependents diagnosis.Dependents `json:",omitzero"`
	// Largest only completes the text of a finding.
	Largest Reading[diagnosis.Consumer] `json:",omitzero"`
}

// Setup is what the inventory and the operation say.
type Setup struct {
	PKIDir                   string
	ExternalCA, KeyElsewhere bool `json:",omitzero"`
	RenewedElsewhere         bool `json:",omitzero"`
	// RenewalAdvice and DeliversTo are as in diagnosis.Workstation.
	RenewalAdvice string   `json:",omitzero"`
	DeliversTo    []string `json:",omitzero"`
	// BackupTo is empty without a continuous backup.
	BackupTo    string        `json:",omitzero"`
	BackupEvery time.Duration `json:",omitzero"`
	Encrypted   bool          `json:",omitzero"`
	// Periodic reports that BackupTo gets the scheduled snapshots. BackupEvery is then their longest gap, or 0.
	Periodic bool `json:",omitzero"`
	// Spared reports that BackupTo belongs to the original of this cluster, and ForeignLedger that the ledger does.
	Spared, ForeignLedger bool `json:",omitzero"`
	// Partial reports a cluster that stores only some resources, or a copy. Kubernetes works without it.
	Partial     bool                  `json:",omitzero"`
	Stacked     bool                  `json:",omitzero"`
	Inspects    bool                  `json:",omitzero"`
	Undecided   bool                  `json:",omitzero"`
	Exposure    pki.Exposure          `json:",omitzero"`
	ExposedKeys diagnosis.ExposedKeys `json:",omitzero"`
}

// HostReadings are the readings of one host and its member.
type HostReadings struct {
	Name, DataDir, PeerURL, ClientURL string
	Facts                             Reading[diagnosis.Host] `json:",omitzero"`
	// Clone is the client URL at which the member of this host runs on another machine.
	Clone Reading[string] `json:",omitzero"`
	// Member is absent if no process listens. Untrusted reports that a certificate is why it is not present.
	Member    Reading[Answer] `json:",omitzero"`
	Untrusted bool            `json:",omitzero"`
	// OwnRoute has failed if the member listens, and its own host cannot connect to it.
	OwnRoute  Reading[bool]             `json:",omitzero"`
	Metrics   Reading[Metrics]          `json:",omitzero"`
	Ready     Reading[bool]             `json:",omitzero"`
	History   Reading[report.History]   `json:",omitzero"`
	Condition Reading[report.Condition] `json:",omitzero"`
	Contents  Reading[Contents]         `json:",omitzero"`
	Hash      Reading[string]           `json:",omitzero"`
	Log       Reading[Log]              `json:",omitzero"`
	Settings  Reading[Settings]         `json:",omitzero"`
	// Surplus only completes the text of a finding.
	Surplus Reading[diagnosis.Surplus] `json:",omitzero"`
	// Trial has the errors of a check of its start, and Witness the last error of what the member depends on.
	Trial   Reading[[]string]        `json:",omitzero"`
	Witness Reading[diagnosis.Quote] `json:",omitzero"`
	// Closed are the hosts whose peer port listens but cannot be reached from this one.
	Closed Reading[[]string] `json:",omitzero"`
	// Paths say why.
	Paths []diagnosis.Path `json:",omitzero"`
	// SnapshotLog is the command that shows why the last scheduled snapshot has failed.
	SnapshotLog Reading[string]              `json:",omitzero"`
	Sent        Reading[report.Sent]         `json:",omitzero"`
	Scheduled   Reading[[]catalog.Entry]     `json:",omitzero"`
	BackupDir   Reading[diagnosis.BackupDir] `json:",omitzero"`
	Data        Reading[Data]                `json:",omitzero"`
}

// Result is the evidence, and what follows from it.
type Result struct {
	diagnosis.Observation
	Evidence Evidence
	Findings diagnosis.Findings
	// Ledger is zero if it describes another cluster, or cannot be read.
	Ledger workstation.Ledger
}

// Result is a pure function of the evidence.
func (e Evidence) Result() *Result {
	r := e.observe()
	r.Findings = diagnosis.Of(r.Observation)
	return r
}

// Of returns the readings of a host. A nil Result has none.
func (r *Result) Of(host string) HostReadings {
	if r != nil {
		for _, h := range r.Evidence.Hosts {
			if h.Name == host {
				return h
			}
		}
	}
	return HostReadings{}
}

// Spans returns what was written to the backup location, as far as it was read. The last span can be remains.
func (r *Result) Spans() []archive.Span {
	if r.Backup == nil {
		return nil
	}
	return r.Backup.Spans
}
