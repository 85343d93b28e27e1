package provision

import (
	"strings"

	"muster/provision/internal/diagnosis"
)

// Finding is something that is not as it should be. Its JSON form is stable.
type Finding struct {
	// Where is a host, "HOST -> HOST", or "cluster".
	Where string `json:"where"`
	// What is the cause, and Remedy the fix in words.
	What   string `json:"what"`
	Remedy string `json:"remedy,omitempty"`
	// Quote is the end of What, if that is a line of a log.
	Quote string `json:"quote,omitempty"`
	// Code names the kind of finding, Next is the command to run, and Needs is what a person must
	// provide before it. docs/findings.md lists the values.
	Code  string `json:"code,omitempty"`
	Next  string `json:"next,omitempty"`
	Needs string `json:"needs,omitempty"`
	// Command is Next without the program and its arguments, such as "certs renew".
	Command string `json:"command,omitempty"`
	// Warning is set if the cluster is healthy all the same.
	Warning bool `json:"warning,omitempty"`

	// LogLine is the end of Quote, without its time and source.
	LogLine string `json:"-"`
	// Cause is What without the Quote; it may be empty without one. If muster could not log in, it lacks the name
	// and the address, too, and Server is the SSH server.
	Cause, Server string `json:"-"`
}

func findingsOf(all diagnosis.Findings) []Finding {
	found := []Finding{}
	for _, f := range all {
		cause := strings.TrimSuffix(f.What, "; "+f.Quote)
		if f.NoLogin.Server != "" {
			cause = f.NoLogin.Cause
		}
		found = append(found, Finding{
			Where: f.Where, What: f.What, Quote: f.Quote, Remedy: f.Remedy, Code: string(f.Code),
			Next: f.Next.String(), Command: string(f.Next.Verb), Needs: string(f.Needs), Warning: f.Warning,
			LogLine: f.LogLine, Server: f.NoLogin.Server, Cause: cause,
		})
	}
	return found
}
