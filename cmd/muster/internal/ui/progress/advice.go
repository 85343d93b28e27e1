package main

import (
	"os"
	"regexp"
	"slices"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/paste"
	"muster/provision"
	"muster/provision/inventory"
)

// completer returns what adds the flags of this run to the commands that it names for some clusters.
// With several, the inventory has more than these.
func (a *app) completer(several bool, clusters ...*inventory.Cluster) paste.Completer {
	c := paste.Completer{Root: a.root}
	if !slices.Equal(a.files, []string{defaultInventory}) {
		c.Flags = append(c.Flags, paste.Flag{Long: "--file", Short: "-f", Values: a.files})
	}
	if several {
		c.Flags = append(c.Flags, paste.Flag{Long: "--cluster", Values: inventories.Names(clusters)})
	}
	if a.root != nil && a.root.Flag("ca-identity").Changed {
		file := a.caIdentity
		if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() { // a pipe cannot be read again
			file = "IDENTITY-FILE"
		}
		c.Flags = append(c.Flags, paste.Flag{Long: "--ca-identity", Values: []string{file}})
	}
	for _, cluster := range clusters {
		c.Hosts = append(c.Hosts, hostNames(cluster)...)
	}
	return c
}

func completeFindings(c paste.Completer, all []provision.Finding) {
	for i, f := range all {
		all[i].Remedy, all[i].Next = c.Complete(f.Remedy), c.Complete(f.Next)
	}
}

// adviceReporter completes the commands in notes and warnings.
type adviceReporter struct {
	advice paste.Completer
	next   provision.Reporter
}

// Report implements engine.Reporter.
func (r adviceReporter) Report(e provision.Event) {
	if e.Kind == provision.EventNote || e.Kind == provision.EventWarning {
		e.Text = r.advice.Complete(e.Text)
	}
	r.next.Report(e)
}

// hintsIn completes the commands in the lines of an error that are hints.
func hintsIn(c paste.Completer, text string) string {
	return hintLine.ReplaceAllStringFunc(text, c.Complete)
}

var hintLine = regexp.MustCompile(`hint: .*`)
