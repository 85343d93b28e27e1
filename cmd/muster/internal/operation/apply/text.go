package apply

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/templates/shellword"
)

// printApplied prints the end of apply and replace. isNew says that the run has created the cluster, and moves
// that it has given a member another URL.
func (a *Applier) printApplied(w io.Writer, cluster *inventory.Cluster, report *provision.Report, isNew, moves bool) {
	verified := view.VerifiedText(a.io.Advice, cluster, report, a.prompt.Worked(report.Elapsed)) + "\n"
	followers := ""
	if len(report.Endpoints) > 0 {
		followers = "\n" + a.io.Advice.Complete(view.FollowersText(report.Endpoints))
	}
	if a.io.Brief(a.io.Out) { // the result is last, so that it stays on the screen
		if report.Changes > 0 {
			fmt.Fprintln(w)
		}
		if isNew || moves || len(report.Endpoints) > 0 {
			printAddresses(w, cluster, report.Status)
		}
		if isNew {
			fmt.Fprintln(w, "to run etcdctl: muster ctl -- member list")
		}
		view.PrintProblems(w, report.Status)
		fmt.Fprint(w, followers, a.numberedPoints(report.Open), verified)
		return
	}
	fmt.Fprintln(w, verified)
	view.PrintMemberTable(w, report.Status, false)
	view.PrintProblems(w, report.Status)
	fmt.Fprintf(w, "\nto list the members from this workstation:\n  %s\nor on a host of the cluster, as root:\n  %s\n%s",
		fromHere(a.inventory.Flags(cluster)), onController(cluster), followers)
	if len(report.Open) > 0 {
		fmt.Fprint(w, "\n"+view.OpenText(report.Open))
	}
}

// changesURLs reports whether a plan changes the client URL or the peer URL of a member that stays.
func changesURLs(p *plan.Plan) bool {
	isURL := func(detail string) bool {
		return strings.HasPrefix(detail, "--advertise-client-urls: ") || strings.HasPrefix(detail, "--initial-advertise-peer-urls: ")
	}
	return slices.ContainsFunc(p.Changes, func(c plan.Change) bool { return slices.ContainsFunc(c.Details, isURL) })
}

func printAddresses(w io.Writer, cluster *inventory.Cluster, s provision.Status) {
	peers := map[string]string{}
	for _, h := range cluster.Hosts {
		peers[h.Name] = h.PeerURL()
	}
	t := textfmt.NewTable("NAME", "CLIENT URL", "PEER URL")
	for _, m := range s.Members {
		t.AppendRow(table.Row{m.Name, m.Endpoint, peers[m.Name]})
	}
	textfmt.PrintTable(w, t)
}

// numberedPoints gives what follows the colon of a fix its own line.
func (a *Applier) numberedPoints(open []provision.Finding) string {
	if len(open) == 0 {
		return ""
	}
	text := "\n" + view.OpenHeading
	for i, f := range open {
		fix := f.Remedy
		before, arguments, _ := strings.Cut(fix, "run muster ")
		command := "muster " + arguments
		if colon := strings.Index(fix, ": "); colon >= 0 {
			fix = fix[:colon] + ":\n     " + fix[colon+2:]
		} else if endsWithCommand := a.io.Advice.Length(command) == len(command); endsWithCommand {
			fix = before + "run:\n     " + command
		}
		text += fmt.Sprintf("%d. %s: %s; %s\n", i+1, f.Code, f.What, fix)
	}
	return text + "\n"
}

// fromHere returns a command that lists the members from the workstation.
func fromHere(flags string) string {
	return paste.Invocation("muster") + " ctl " + flags + " -- member list -w table"
}

// onController returns the same for a controller, with the files installed there.
func onController(cluster *inventory.Cluster) string {
	const client = "healthcheck-client"
	dir, program := provision.HostPKIDir(cluster), "etcdctl"
	if cluster.Instance != "" { // it installs no link
		program = "musterctl-" + cluster.Instance
	}
	return shellword.Join(program, "--endpoints", cluster.Hosts[0].ClientURL(), "--cacert", filepath.Join(dir, "ca.crt"),
		"--cert", filepath.Join(dir, client+".crt"), "--key", filepath.Join(dir, client+".key"), "member", "list", "-w", "table")
}
