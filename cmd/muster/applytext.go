package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"muster/provision"
	"muster/provision/inventory"
)

// printApplied prints the end of apply and replace. isNew says that the run has created the cluster.
func (a *app) printApplied(w io.Writer, cluster *inventory.Cluster, report *provision.Report, isNew bool) {
	brief := a.brief(a.out)
	fmt.Fprintf(w, "cluster %s is verified: %s in %v\n%s",
		cluster.Name, count(report.Changes, "change"), report.Elapsed.Round(10*time.Millisecond), outdatedText(report))
	switch {
	case !brief:
		fmt.Fprintln(w)
		printMemberTable(w, report.Status, false)
	case report.Changes > 0:
		printAddresses(w, cluster, report.Status)
	}
	printProblems(w, report.Status)
	if !brief {
		fmt.Fprintf(w, "\nto list the members from this workstation:\n  %s\nor on a controller, as root:\n  %s\n",
			fromHere(inventoryFlags(cluster, len(a.selected) > 0)), onController(cluster))
	} else if isNew {
		fmt.Fprintln(w, "to run etcdctl: muster ctl -- member list")
	}
	if len(report.Endpoints) > 0 {
		fmt.Fprint(w, "\n"+a.advice.Complete(followersText(report.Endpoints)))
	}
	if len(report.Open) > 0 && brief {
		a.printOpenPoints(w, report.Open)
	} else if len(report.Open) > 0 {
		fmt.Fprint(w, "\n"+openText(report.Open))
	}
	if len(report.KubernetesDown) > 0 {
		fmt.Fprintln(w, "\nKUBERNETES IS DOWN, although the members work")
		printProblems(w, provision.Status{Findings: report.KubernetesDown})
	}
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

// printOpenPoints numbers the points, and gives what follows the colon of a fix its own line.
func (a *app) printOpenPoints(w io.Writer, open []provision.Finding) {
	fmt.Fprintln(w, "\nstill open (ignoreWarnings in the inventory turns a point off):")
	for i, f := range open {
		fix := f.Remedy
		before, arguments, _ := strings.Cut(fix, "run muster ")
		command := "muster " + arguments
		if colon := strings.Index(fix, ": "); colon >= 0 {
			fix = fix[:colon] + ":\n     " + fix[colon+2:]
		} else if endsWithCommand := a.advice.Length(command) == len(command); endsWithCommand {
			fix = before + "run:\n     " + command
		}
		fmt.Fprintf(w, "%d. %s: %s; %s\n", i+1, f.Code, f.What, fix)
	}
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
	return "NOT DONE: a kube-apiserver has other members than the cluster; on one machine at a time:\n  " +
		strings.Join(r.OutdatedLists, "\n  ") + "\n"
}

func openText(open []provision.Finding) string {
	var b strings.Builder
	for i, f := range open {
		if i == 0 {
			b.WriteString("still open (ignoreWarnings in the inventory turns a point off):\n")
		}
		fmt.Fprintf(&b, "  %s: %s; %s\n", f.Code, f.What, f.Remedy)
	}
	return b.String()
}
