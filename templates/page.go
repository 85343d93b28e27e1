package templates

import (
	"bytes"
	"fmt"
	"html/template"
)

// StatusPage is what a person wants to see of a cluster, as one page that
// needs nothing else: no script, no other file, no network.
type StatusPage struct {
	Cluster   string
	ClusterID string
	Time      string // when the members were asked
	Healthy   bool
	Summary   string // one sentence
	Problems  []string
	Members   []PageMember
	// APIServers are the kube-apiservers, with the members that they use.
	APIServers []PageAPIServer
	Usage      PageUsage
	// Certificates are in the order in which they are to be read.
	Certificates []PageCertificate
	// Plan is what apply would change now, one line each; PlanSummary says how
	// much that is, or why nobody knows.
	Plan        []string
	PlanSummary string
	// Backups have the newest first. BackupDir is named if there are none, unless it is empty.
	Backups   []PageBackup
	BackupDir string
	// Continuous describes the continuous backup; empty if there is none.
	Continuous string
	Version    string // muster's
}

// PageMember is one row of the members.
type PageMember struct {
	Name, ID, Endpoint, Version, Role, Health string
	Healthy                                   bool
	DB, Term, Index                           string
	Certificate                               string
}

// PageAPIServer is one row of the kube-apiservers. Ready is "yes", "no" or "unknown".
type PageAPIServer struct {
	Machine, StartedBy, Ready, Uses string
}

// PageUsage is what fills the store. Shares are in percent.
type PageUsage struct {
	Source, Totals string
	// Quota is empty if it is unknown.
	Quota      string
	QuotaShare float64
	Tables     []PageTable
	Notes      []string
}

// PageTable lists groups of keys, which have bars, or single keys.
type PageTable struct {
	Title   string
	Columns []string
	Bars    bool
	Rows    []PageRow
}

// PageRow is one row of a PageTable. Its shares are those of the bytes of all keys.
type PageRow struct {
	Name                string
	Cells               []string
	LiveShare, OldShare float64
}

// PageCertificate is one row of the certificates.
type PageCertificate struct {
	Name, Where, Expires, Left string
	// Share of its life that is left, in percent.
	Share int
	// State is "ok", "soon" or "bad".
	State    string
	Problems string
}

// PageBackup is one row of the backups.
type PageBackup struct {
	File, Time, Revision, Keys, Size, From string
}

// Render returns the page as HTML.
func (p StatusPage) Render() ([]byte, error) {
	t, err := template.New("status.html.tmpl").ParseFS(files, "status.html.tmpl")
	if err != nil {
		return nil, fmt.Errorf("parse the status page: %w", err)
	}
	var out bytes.Buffer
	if err := t.Execute(&out, p); err != nil {
		return nil, fmt.Errorf("fill the status page: %w", err)
	}
	return out.Bytes(), nil
}
