package view

import (
	"strings"
	"testing"

	"muster/provision"
)

func TestOneCauseIsPrintedOnce(t *testing.T) {
	stopped := func(host string) provision.Finding {
		return provision.Finding{Where: host, What: "the unit is inactive", Remedy: "run muster logs " + host + ", please"}
	}
	closed := func(from string) provision.Finding {
		return provision.Finding{Where: from + " -> c", What: "c listens, but " + from + " cannot connect", Remedy: "open the port"}
	}
	long := "the quota is full" + strings.Repeat("; a prefix is refused", 19)
	var out strings.Builder
	PrintFindings(&out, "%s: %s\n", []provision.Finding{
		stopped("n1"), closed("n1"), stopped("n11"), closed("n2"), {Where: "n2", What: "the unit is inactive", Warning: true},
		{Where: "cluster", What: long, Remedy: "compact"}, {Where: "cluster", What: long, Remedy: "restore", Command: "restore"},
	})
	want := `problem: n1, n11: the unit is inactive: run muster logs n1, please; then, one at a time, do the same for n11
problem: n1 -> c, n2 -> c: c listens, but n1, n2 cannot connect: open the port
warning: n2: the unit is inactive: -
problem: cluster: the quota is full` + strings.Repeat("; a prefix is refused", 8) + `; ... (-o json has all): compact
problem: cluster: ` + long + ": restore\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}

func TestAQuoteHasItsOwnLine(t *testing.T) {
	var b strings.Builder
	PrintProblems(&b, provision.Status{Findings: []provision.Finding{{Where: "a", Cause: "it ends", Quote: "log", Remedy: "read"}}})
	if want := "\nproblem: a: it ends\n  a: log\n  fix: read\n"; b.String() != want {
		t.Errorf("got %q", &b)
	}
}
