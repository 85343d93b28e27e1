package main

import (
	"io"
	"strings"
	"testing"

	"muster/cmd/muster/internal/ui/paste"
	"muster/provision"
	"muster/provision/inventory"
)

func TestApplyBeginsWithItsProblems(t *testing.T) {
	down := provision.Finding{Where: "cp1", What: "the kube-apiserver lacks its certificate", Remedy: "run muster certs renew"}
	cluster, _, err := inventory.Load("muster.yaml", strings.NewReader("cluster: a\ncontrollers: [192.0.2.1]\n"), inventory.WithoutSSH())
	if err != nil {
		t.Fatal(err)
	}
	for want, report := range map[string]*provision.Report{
		"KUBERNETES IS DOWN":               {KubernetesDown: []provision.Finding{down}},
		"muster certs renew -f other.yaml": {KubernetesDown: []provision.Finding{down}},
		"lacks its certificate":            {Remaining: []provision.Finding{down}},
		"UNKNOWN whether Kubernetes works": {KubernetesUnknown: true},
		"muster status -f other.yaml":      {KubernetesUnknown: true},
	} {
		a := &app{out: io.Discard, err: io.Discard}
		a.advice = paste.Completer{Root: newRootCommand(a), Flags: []paste.Flag{{Long: "--file", Short: "-f", Values: []string{"other.yaml"}}}}
		var out strings.Builder
		a.printApplied(&out, cluster, report, false)
		if before, _, _ := strings.Cut(out.String(), " verified"); !strings.Contains(before, want) {
			t.Errorf("%q does not precede the result:\n%s", want, &out)
		}
	}
}

func TestFleetDoesNotEndWithVerifiedAlone(t *testing.T) {
	a := &app{out: io.Discard, err: io.Discard}
	a.print.Out, a.root = io.Discard, newRootCommand(a)
	f := &fleet{app: a}
	for name, report := range map[string]*provision.Report{
		"works":  {},
		"down-1": {KubernetesDown: []provision.Finding{{}}},
		"down-2": {KubernetesDown: []provision.Finding{{}}},
		"unread": {KubernetesUnknown: true},
	} {
		f.printVerified(&inventory.Cluster{Name: name}, report)
	}
	want := "UNKNOWN whether Kubernetes works on unread; see above\nKUBERNETES IS DOWN on down-1, down-2; the fixes are above\n"
	if got := f.kubernetesSummary(); got != want {
		t.Errorf("the output ends with %q, want %q", got, want)
	}
}
