// Package collector reads hosts, members, backups and the workstation for package diagnosis. It
// writes only the marks of exec --rolling. Each reading is present, absent, failed or not asked, and its deadline follows
// the link to its host. The slow readings are taken only when a finding depends on them.
package collector

import (
	"muster/provision/archive"
	"muster/provision/internal/diagnosis"
)

// Result is the evidence, and its findings.
type Result struct {
	diagnosis.Evidence
	Findings diagnosis.Findings
}

func resultOf(e diagnosis.Evidence) *Result { return &Result{Evidence: e, Findings: diagnosis.Of(e)} }

// Of returns the readings of a host. A nil Result has none.
func (r *Result) Of(name string) *diagnosis.Host {
	if r == nil {
		return &diagnosis.Host{}
	}
	return r.Evidence.Of(name)
}

// Spans returns what was written to the backup location, as far as it was read. The last span can be remains.
func (r *Result) Spans() []archive.Span {
	if b := r.Backup(); b != nil {
		return b.Spans
	}
	return nil
}
