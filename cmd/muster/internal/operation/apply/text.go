package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"muster/cmd/muster/internal/ui/paste"
	"muster/provision"
	"muster/provision/inventory"
)

// printApplied prints the end of apply and replace. isNew says that the run has created the cluster.
func (a *app) printApplied(w io.Writer, cluster *inventory.Cluster, report *provision.Report, isNew bool) {
	verified := verifiedText(a.advice, cluster, report, a.worked(report.Elapsed)) + "\n"
	followers := ""
	if len(report.Endpoints) > 0 {
		followers = "\n" + a.advice.Complete(followersText(report.Endpoints))
	}
	if a.brief(a.out) { // the result is last, so that it stays on the screen
		if report.Changes > 0 {
			fmt.Fprintln(w)
			printAddresses(w, cluster, report.Status)
		}
		if isNew {
			fmt.Fprintln(w, "to run etcdctl: muster ctl -- member list")
		}
		printProblems(w, report.Status)
		fmt.Fprint(w, followers, a.numberedPoints(report.Open), verified)
		return
	}
	fmt.Fprintln(w, verified)
	printMemberTable(w, report.Status, false)
	printProblems(w, report.Status)
	fmt.Fprintf(w, "\nto list the members from this workstation:\n  %s\nor on a host of the cluster, as root:\n  %s\n%s",
		fromHere(inventoryFlags(cluster, len(a.selected) > 0)), onController(cluster), followers)
	if len(report.Open) > 0 {
		fmt.Fprint(w, "\n"+openText(report.Open))
	}
}

// verifiedText is the result of an apply, without its last line break. Problems come first, and keep the word "verified"
// from standing for the whole cluster.
func verifiedText(advice paste.Completer, cluster *inventory.Cluster, report *provision.Report, took time.Duration) string {
	var b strings.Builder
	if len(report.KubernetesDown) > 0 {
		b.WriteString("KUBERNETES IS DOWN, although the members work\n")
		printProblems(&b, provision.Status{Findings: report.KubernetesDown})
	}
	b.WriteString(strings.TrimPrefix(remainingText(report.Remaining), "\n"))
	problems, subject := advice.Complete(b.String())+outdatedText(report), "cluster "+cluster.Name+" is"
	if problems != "" {
		problems, subject = problems+"\n", "the members of cluster "+cluster.Name+" are"
	}
	if report.KubernetesUnknown {
		problems += advice.Complete("UNKNOWN whether Kubernetes works; to see what could not be read, run muster status\n")
	}
	return fmt.Sprintf("%s%s verified: %s in %v", problems, subject, count(report.Changes, "change"), took)
}

// remainingText has the problems that status still reports after an operation.
func remainingText(problems []provision.Finding) string {
	var b strings.Builder
	if len(problems) > 0 {
		b.WriteString("\nTHE CLUSTER IS NOT HEALTHY, although the members work\n")
		printProblems(&b, provision.Status{Findings: problems})
	}
	return b.String()
}

func printAddresses(w io.Writer, cluster *inventory.Cluster, s provision.Status) {
	peers := map[string]string{}
	for _, h := range cluster.Hosts {
		peers[h.Name] = h.PeerURL()
	}
	t := newTable("NAME", "CLIENT URL", "PEER URL")
	for _, m := range s.Members {
		t.AppendRow(table.Row{m.Name, m.Endpoint, peers[m.Name]})
	}
	printTable(w, t)
}

const openHeading = "still open (to ignore a point, list its name under ignoreWarnings):\n"

// numberedPoints gives what follows the colon of a fix its own line.
func (a *app) numberedPoints(open []provision.Finding) string {
	if len(open) == 0 {
		return ""
	}
	text := "\n" + openHeading
	for i, f := range open {
		fix := f.Remedy
		before, arguments, _ := strings.Cut(fix, "run muster ")
		command := "muster " + arguments
		if colon := strings.Index(fix, ": "); colon >= 0 {
			fix = fix[:colon] + ":\n     " + fix[colon+2:]
		} else if endsWithCommand := a.advice.Length(command) == len(command); endsWithCommand {
			fix = before + "run:\n     " + command
		}
		text += fmt.Sprintf("%d. %s: %s; %s\n", i+1, f.Code, f.What, fix)
	}
	return text + "\n"
}

// followersText names what has the addresses of the members, and is not changed by muster.
func followersText(endpoints []string) string {
	if len(endpoints) == 0 {
		return ""
	}
	return "the members are now at " + strings.Join(endpoints, ",") + "; these must follow:\n" +
		"  Prometheus: run muster monitoring DIR, with the flags of its last run, and load its files\n" +
		"  load balancers, DNS records, firewall rules, and clients that are not under kubernetes.apiservers\n"
}

func outdatedText(r *provision.Report) string {
	if len(r.OutdatedLists) == 0 {
		return ""
	}
	return "problem: NOT DONE: a kube-apiserver has other members than the cluster; on one machine at a time:\n  " +
		strings.Join(r.OutdatedLists, "\n  ") + "\n"
}

func openText(open []provision.Finding) string {
	var b strings.Builder
	for i, f := range open {
		if i == 0 {
			b.WriteString(openHeading)
		}
		fmt.Fprintf(&b, "  %s: %s; %s\n", f.Code, f.What, f.Remedy)
	}
	return b.String()
}
