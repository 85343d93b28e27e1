// Package view prints what several commands show: members, findings, plans and results.
package view

import (
	"fmt"
	"strings"
	"time"

	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/provision"
	"muster/provision/inventory"
)

// Result has the fields of every result in JSON output.
type Result struct {
	Time    time.Time        `json:"time"`
	Kind    string           `json:"kind"`
	Changes int              `json:"changes"`
	Seconds float64          `json:"seconds"`
	Status  provision.Status `json:"status"`
}

// NewResult returns the result of an operation that has just ended.
func NewResult(changes int, took time.Duration, status provision.Status) Result {
	return Result{Time: time.Now(), Kind: "result", Changes: changes, Seconds: took.Seconds(), Status: status}
}

// AppliedResult is the last line of the JSON output of apply and replace.
type AppliedResult struct {
	Result
	Open []provision.Finding `json:"open,omitempty"`
	// Endpoints are the client URLs of the members, if the run has changed them.
	Endpoints     []string `json:"endpoints,omitempty"`
	OutdatedLists []string `json:"outdatedLists,omitempty"`
	// Problems are those that status still reports.
	Problems []provision.Finding `json:"problems,omitempty"`
}

// NewAppliedResult returns the JSON form of a report, with complete commands in its findings.
func NewAppliedResult(advice paste.Completer, r *provision.Report) AppliedResult {
	CompleteFindings(advice, r.Open)
	problems := r.Problems()
	CompleteFindings(advice, problems)
	return AppliedResult{NewResult(r.Changes, r.Elapsed, r.Status), r.Open, r.Endpoints, r.OutdatedLists, problems}
}

// VerifiedText is the result of an apply, without its last line break. Problems come first, and keep the word "verified"
// from standing for the whole cluster.
func VerifiedText(advice paste.Completer, cluster *inventory.Cluster, report *provision.Report, took time.Duration) string {
	var b strings.Builder
	if len(report.KubernetesDown) > 0 {
		b.WriteString("KUBERNETES IS DOWN, although the members work\n")
		PrintProblems(&b, provision.Status{Findings: report.KubernetesDown})
	}
	b.WriteString(strings.TrimPrefix(RemainingText(report.Remaining), "\n"))
	problems, subject := advice.Complete(b.String())+outdatedText(report), "cluster "+cluster.Name+" is"
	if problems != "" {
		problems, subject = problems+"\n", "the members of cluster "+cluster.Name+" are"
	}
	if report.KubernetesUnknown {
		problems += advice.Complete("UNKNOWN whether Kubernetes works; to see what could not be read, run muster status\n")
	}
	return fmt.Sprintf("%s%s verified: %s in %v", problems, subject, textfmt.Count(report.Changes, "change"), took)
}

func outdatedText(r *provision.Report) string {
	if len(r.OutdatedLists) == 0 {
		return ""
	}
	return "problem: NOT DONE: a kube-apiserver has other members than the cluster; on one machine at a time:\n  " +
		strings.Join(r.OutdatedLists, "\n  ") + "\n"
}
