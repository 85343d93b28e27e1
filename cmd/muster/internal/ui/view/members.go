package view

import (
	"cmp"
	"io"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"muster/cmd/muster/internal/ui/textfmt"
	"muster/provision"
)

// PrintMembers prints one line per member, and the problems below.
func PrintMembers(w io.Writer, s provision.Status) {
	PrintMemberTable(w, s, false)
	PrintProblems(w, s)
}

// PrintMemberTable prints one line per member. wide adds the IDs, the endpoints and the state of raft.
func PrintMemberTable(w io.Writer, s provision.Status, wide bool) {
	t := textfmt.NewTable("NAME", "ID", "ENDPOINT", "VERSION", "ROLE", "DB", "TERM", "INDEX", "HEALTH", "CERTIFICATE", "VERIFIED")
	var columns []table.ColumnConfig
	for _, name := range []string{"DB", "TERM", "INDEX"} { // also when a value is missing
		columns = append(columns, table.ColumnConfig{Name: name, Align: text.AlignRight, AlignHeader: text.AlignRight})
	}
	if !wide {
		for i, c := range columns {
			columns[i].Hidden = c.Name != "DB"
		}
		columns = append(columns, table.ColumnConfig{Name: "ID", Hidden: true}, table.ColumnConfig{Name: "ENDPOINT", Hidden: true},
			table.ColumnConfig{Name: "VERIFIED", Hidden: true})
	}
	t.SetColumnConfigs(columns)
	for _, m := range s.Members {
		t.AppendRow(MemberRow(m))
	}
	textfmt.PrintTable(w, t)
}

// MemberRow returns the cells of all columns of PrintMemberTable for a member.
func MemberRow(m provision.MemberStatus) table.Row {
	health := "ok"
	if !m.Healthy {
		health = "failing"
	}
	health = cmp.Or(m.Health, health)
	if m.ID == "" {
		return table.Row{m.Name, "-", m.Endpoint, "-", "-", "-", "-", "-", health, "-", "-"}
	}
	role := "follower"
	switch {
	case m.Leader:
		role = "leader"
	case m.Learner:
		role = "learner"
	}
	verified := "-"
	if !m.ValuesVerified.IsZero() {
		verified = m.ValuesVerified.UTC().Format("2006-01-02T15:04Z")
	}
	return table.Row{m.Name, m.ID, m.Endpoint, cmp.Or(m.ServerRelease, m.Version), role, humanize.IBytes(uint64(max(0, m.DBSize))),
		m.RaftTerm, m.RaftIndex, health, textfmt.Expires(m.CertificateExpires, time.Now()), verified}
}

// FollowersText names what has the addresses of the members, and is not changed by muster.
func FollowersText(endpoints []string) string {
	if len(endpoints) == 0 {
		return ""
	}
	return "the members are now at " + strings.Join(endpoints, ",") + "; these must follow:\n" +
		"  Prometheus: run muster monitoring DIR, with the flags of its last run, and load its files\n" +
		"  load balancers, DNS records, firewall rules, and clients that are not under kubernetes.apiservers\n"
}
