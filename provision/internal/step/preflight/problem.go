// Package preflight determines from the facts of the hosts, before any of them is changed,
// whether an operation can succeed. It reports every problem of every host at once.
package preflight

import (
	"fmt"
	"slices"
	"strings"

	"muster/provision/internal/diagnosis"
)

// Problem is one reason not to begin.
type Problem struct {
	Host string
	Text string // the cause
	Hint string // the fix
	// Code is that of a finding; docs/findings.md lists the values.
	Code string
}

// Error holds every problem that was found.
type Error struct {
	Problems []Problem
	// InternalAddresses are, by host, values of internalAddress that each solve one of the problems.
	InternalAddresses map[string]string
	// Interfaces names, by host, the interface of such an address. It has only those that have worked from all other hosts.
	Interfaces map[string]string
	// Quota is one that fits the data, in bytes, if that of the inventory is among the problems.
	Quota int64
}

func (e *Error) Error() string {
	what := "1 problem"
	if len(e.Problems) != 1 {
		what = fmt.Sprintf("%d problems", len(e.Problems))
	}
	text := what + " found before any change"
	for _, p := range e.Problems {
		text += "\n  " + p.Host + ": " + p.Text
		if p.Hint != "" {
			text += "\n    hint: " + p.Hint
		}
	}
	return text
}

// Hint names the fix of the first problem.
func (e *Error) Hint() string {
	if len(e.Problems) == 0 || e.Problems[0].Hint == "" {
		return "no host was changed; correct the problems and run the same command again"
	}
	var hosts []string
	for _, p := range e.Problems {
		if p.Hint == e.Problems[0].Hint && !slices.Contains(hosts, p.Host) {
			hosts = append(hosts, p.Host)
		}
	}
	return "no host was changed; " + strings.Join(hosts, ", ") + ": " + e.Problems[0].Hint
}

// Add adds a problem with the fitness of a host.
func (e *Error) Add(host, text, hint string) {
	e.AddFinding(diagnosis.Finding{Where: host, Code: diagnosis.HostUnfit, What: text, Remedy: hint})
}

// AddFinding adds a problem that has a code of its own.
func (e *Error) AddFinding(f diagnosis.Finding) {
	e.Problems = append(e.Problems, Problem{Host: f.Where, Text: f.What, Hint: f.Remedy, Code: string(f.Code)})
}

// OrNil returns the error if it has a problem.
func (e *Error) OrNil() error {
	if len(e.Problems) == 0 {
		return nil // not a nil *Error in an interface
	}
	return e
}
