package inspect

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/certificates"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/top"
	"muster/cmd/muster/internal/ui/view"
	"muster/kvserver/report"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/snapshot"
	"muster/templates"
)

// pageBackups is the maximum number of backups of one place on the page.
const pageBackups = 5

// writePage writes the status, the certificates and the backups as one page.
func (o *statusOptions) writePage(ctx context.Context, cluster *inventory.Cluster, status *provision.Status) error {
	now := time.Now()
	page := templates.StatusPage{
		Cluster: status.Cluster, ClusterID: textfmt.OrDash(status.ClusterID), Healthy: status.Healthy, Summary: status.Verdict.Text,
		Time: now.UTC().Format("2006-01-02 15:04:05 UTC"), Version: report.Release(),
	}
	for _, f := range status.Findings {
		page.Problems = append(page.Problems, fmt.Sprintf("%s: %s; %s", f.Where, f.What, f.Remedy))
	}
	page.Problems = append(page.Problems, changeLines(status.Changes, now)...)
	for _, m := range status.Members {
		page.Members = append(page.Members, pageMember(m, now))
	}
	for _, a := range status.APIServers {
		page.APIServers = append(page.APIServers,
			templates.PageAPIServer{Machine: a.Machine, StartedBy: textfmt.OrDash(a.StartedBy), Ready: a.Ready, Uses: storesText(a)})
	}
	page.Continuous = backupText(*status)
	page.Usage = o.pageUsage(ctx, cluster)
	check, err := provision.CheckCertificates(ctx, cluster, o.runner.Options(ctx, operation.Flags{}, nil))
	if err != nil {
		page.Problems = append(page.Problems, err.Error())
	} else {
		for _, group := range certificates.Grouped(check.Certificates) {
			page.Certificates = append(page.Certificates, pageCertificate(group, now))
		}
	}
	if p, err := provision.Plan(ctx, cluster, o.runner.Options(ctx, operation.Flags{}, nil)); err != nil {
		page.PlanSummary = "The plan of muster apply failed: " + err.Error()
	} else {
		page.PlanSummary = "muster apply now: " + p.Summary()
		for _, c := range p.Changes {
			page.Plan = append(page.Plan, c.String())
		}
	}
	o.addBackups(ctx, cluster, &page)
	text, err := page.Render()
	if err != nil {
		return err
	}
	_, err = o.io.Out.Write(text)
	return err
}

func (o *statusOptions) addBackups(ctx context.Context, cluster *inventory.Cluster, page *templates.StatusPage) {
	all := provision.ListBackups(ctx, cluster, o.runner.Options(ctx, operation.Flags{}, nil), provision.ArchivePlace(cluster))
	for _, u := range all.Unread {
		page.Problems = append(page.Problems, backups.UnreadText(u))
	}
	var newest []snapshot.Manifest
	for _, place := range [][]snapshot.Manifest{all.Stored, all.Saved, all.Automatic, all.Scheduled} {
		newest = append(newest, place[:min(pageBackups, len(place))]...)
	}
	snapshot.Sort(newest)
	for _, m := range newest {
		row := templates.PageBackup{
			File: m.Path, Time: m.Time.UTC().Format("2006-01-02 15:04:05 UTC"), Revision: "-", Keys: "-",
			Size: humanize.IBytes(uint64(max(0, m.Size))), From: textfmt.OrDash(m.Member),
		}
		if m.Revision > 0 {
			row.Revision = fmt.Sprint(m.Revision)
		}
		if m.SHA256 != "" { // it has a manifest
			row.Keys = fmt.Sprint(m.Keys)
		}
		page.Backups = append(page.Backups, row)
	}
}

// The page counts writes for pageWindow, and does without the section after pageUsageTimeout.
const (
	pageWindow       = 2 * time.Second
	pageUsageTimeout = time.Minute
)

func (o *statusOptions) pageUsage(ctx context.Context, cluster *inventory.Cluster) (section templates.PageUsage) {
	ctx, cancel := context.WithTimeoutCause(ctx, pageUsageTimeout, fmt.Errorf("it takes more than %v; run muster top", pageUsageTimeout))
	defer cancel()
	how := provision.TopOptions{Keys: topRows, Window: pageWindow, Emit: func(u *provision.Usage) error {
		section = top.View(u, topRows)
		return nil
	}}
	if err := provision.Top(ctx, cluster, o.runner.Options(ctx, operation.Flags{}, nil), how); err != nil {
		section.Notes = []string{"the keys could not be counted: " + err.Error()}
	}
	return section
}

func pageMember(m provision.MemberStatus, now time.Time) templates.PageMember {
	row := view.MemberRow(m)
	cell := func(i int) string { return fmt.Sprint(row[i]) }
	return templates.PageMember{
		Name: m.Name, Healthy: m.Healthy, ID: cell(1), Endpoint: cell(2), Version: cell(3), Role: cell(4), DB: cell(5),
		Term: cell(6), Index: cell(7), Health: cell(8), Certificate: textfmt.Expires(m.CertificateExpires, now),
	}
}

const (
	day = 24 * time.Hour
	// soonDays is the number of days for which a certificate is marked as expiring.
	soonDays = 30
)

func pageCertificate(group []provision.FoundCertificate, now time.Time) templates.PageCertificate {
	c := group[0]
	name := string(c.Role)
	for _, more := range []string{c.Host, strings.TrimPrefix(c.Subject, "CN=")} {
		if more != "" && !strings.Contains(name, more) {
			name += " " + more
		}
	}
	row := templates.PageCertificate{Name: name, Where: view.CertificatePlaces(group), Expires: "-", Left: "-", State: "ok"}
	if !c.NotAfter.IsZero() {
		left := c.NotAfter.Sub(now)
		row.Expires, row.Left = c.NotAfter.Format(time.DateOnly), textfmt.Count(int(left.Round(day)/day), "day")
		if life := c.NotAfter.Sub(c.NotBefore); life > 0 {
			row.Share = int(100 * max(0, min(1, left.Seconds()/life.Seconds())))
		}
	}
	if c.DaysLeft < soonDays {
		row.State, row.Problems = "soon", "expires soon"
	}
	var problems []string
	for _, one := range group {
		problems = append(problems, one.Problems...)
	}
	if len(problems) > 0 {
		slices.Sort(problems)
		row.State, row.Problems = "bad", strings.Join(slices.Compact(problems), "; ")
	}
	return row
}
