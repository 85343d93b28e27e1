package main

import (
	"fmt"
	"io"
	"slices"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"

	"muster/provision"
	"muster/provision/hint"
)

// unhealthy returns errUnhealthy with the fix of the first problem.
func unhealthy(s *provision.Status) error {
	if at := slices.IndexFunc(s.Findings, func(f provision.Finding) bool { return !f.Warning }); at >= 0 {
		return hint.Add(errUnhealthy, s.Findings[at].Remedy)
	}
	return errUnhealthy
}

// printProblems prints the causes with their fixes, or without a diagnosis what the members say.
func printProblems(w io.Writer, s provision.Status) {
	for _, f := range s.Findings {
		kind := "problem"
		if f.Warning {
			kind = "warning"
		}
		fmt.Fprintf(w, "\n%s: %s: %s\n  fix: %s\n", kind, f.Where, f.What, f.Remedy)
	}
	if slices.ContainsFunc(s.Findings, func(f provision.Finding) bool { return !f.Warning }) {
		return
	}
	for _, m := range s.Members {
		if m.Problem != "" {
			fmt.Fprintf(w, "%s: %s\n", m.Name, m.Problem)
		}
	}
	if s.Problem != "" {
		fmt.Fprintln(w, s.Problem)
	}
}

// printUsage prints how full the database and the disk of each host are.
func printUsage(w io.Writer, s provision.Status) {
	if !slices.ContainsFunc(s.Members, func(m provision.MemberStatus) bool { return m.DiskSize > 0 }) {
		return
	}
	t := newTable("NAME", "QUOTA", "DISK", "MUSTER")
	for _, m := range s.Members {
		t.AppendRow(table.Row{m.Name, share(m.DBInUse, m.Quota), share(m.DiskSize-m.DiskFree, m.DiskSize), orDash(m.Release)})
	}
	fmt.Fprintln(w)
	printTable(w, t)
}

func share(used, of int64) string {
	if of <= 0 {
		return "-"
	}
	return fmt.Sprintf("%d%% of %s", used*100/of, humanize.IBytes(uint64(of)))
}

// printAside lists data that was moved aside.
func printAside(w io.Writer, all []provision.Aside) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintln(w, "data that was moved aside; delete it when you no longer need it:")
	for _, aside := range all {
		fmt.Fprintf(w, "  %9s  %s\n", humanize.IBytes(uint64(max(0, aside.Bytes))), aside.Delete)
	}
	fmt.Fprintln(w)
}
