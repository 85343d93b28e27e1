package view

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// WritePlan writes a plan to w, which stands for a stream. Only a terminal gets the short form.
func WritePlan(streams *terminal.Streams, w, stream io.Writer, c *inventory.Cluster, p *plan.Plan) {
	defer fmt.Fprint(w, streams.Advice.Complete(question.RisksText(p.Risks)))
	if !streams.Brief(stream) {
		_ = p.WriteText(w, streams.ColorsOn(stream))
		if p.Overview.Server != "" {
			fmt.Fprintln(w, "server: "+p.Overview.Server)
		}
		return
	}
	var b strings.Builder
	isNew := func(host string) bool { return slices.Contains(p.Overview.NewHosts, host) }
	if len(p.Overview.NewHosts) > 0 {
		t := textfmt.NewTable("NEW MEMBER", "CLIENT URL", "PEER URL")
		for _, h := range c.Hosts {
			if isNew(h.Name) {
				t.AppendRow(table.Row{h.Name, h.ClientURL(), h.PeerURL()})
			}
		}
		textfmt.PrintTable(&b, t)
		b.WriteString("\n")
	}
	listed := listedPart(p, isNew)
	_ = listed.WriteText(&b, streams.ColorsOn(stream))
	if len(listed.Changes)+len(listed.Listeners) > 0 {
		b.WriteString("\n")
	}
	fact := func(label, value string, colors ...text.Color) {
		line := fmt.Sprintf("%-9s %s", label+":", value)
		if streams.ColorsOn(stream) {
			line = text.Colors(colors).Sprint(line)
		}
		if value != "" {
			b.WriteString(line + "\n")
		}
	}
	fact("server", p.Overview.Server)
	if CreatesCluster(c, p) {
		fact("CA", authorityText(c, p))
		fact("backup", backupPlanText(c))
	}
	if len(p.Overview.Restarts) > 0 {
		fact("restarts", strings.Join(p.Overview.Restarts, ", then "), text.FgYellow)
	}
	for _, change := range p.Changes {
		comesBack := slices.ContainsFunc(c.Hosts, func(h inventory.Host) bool { return h.Name == change.Name })
		switch removes := change.Action == plan.Remove && change.Kind == plan.Member; {
		case removes && comesBack:
			fact("replaces", "the member "+change.Name, text.FgRed)
		case removes:
			fact("removes", "the member "+change.Name, text.FgRed)
		case change.Task == plan.MoveDataAside:
			fact("old data", "is kept on "+change.Host+", and only renamed")
		}
	}
	if hidden := len(p.Changes) - len(listed.Changes); hidden > 0 {
		fmt.Fprintf(&b, "-o wide also lists the %s that set up the new hosts\n", textfmt.Count(hidden, "change"))
	}
	fmt.Fprint(w, b.String())
}

// CreatesCluster reports whether all hosts of a plan are new.
func CreatesCluster(c *inventory.Cluster, p *plan.Plan) bool {
	return len(p.Overview.NewHosts) == len(c.Hosts)
}

// listedPart leaves out what every new host gets, and the checksums of programs.
func listedPart(p *plan.Plan, isNew func(host string) bool) *plan.Plan {
	listed := &plan.Plan{Hosts: p.Hosts}
	for _, c := range p.Changes {
		setsUp := c.Action == plan.Create || c.Action == plan.Start || c.Task == plan.EnableUnit || c.Kind == plan.Record
		firstCertificate := c.Host == "" && c.Kind == plan.Certificate && slices.Equal(c.Details, []string{"missing"})
		if setsUp && isNew(c.Host) || firstCertificate && len(p.Overview.NewHosts) > 0 {
			continue
		}
		if c.Task == plan.UploadProgram {
			c.Details = nil
		}
		listed.Changes = append(listed.Changes, c)
	}
	for _, l := range p.Listeners {
		onAllInterfaces := strings.Contains(fmt.Sprint(l), "0.0.0.0:")
		if onAllInterfaces || !isNew(l.Host) {
			listed.Listeners = append(listed.Listeners, l)
		}
	}
	return listed
}

func authorityText(c *inventory.Cluster, p *plan.Plan) string {
	switch {
	case c.PKI.External:
		return "your own, with the certificates in " + c.PKI.Dir
	case slices.ContainsFunc(p.Of(""), func(c plan.Change) bool { return c.Action == plan.Create && c.Name == "ca.crt" }):
		return "a new one, in " + c.PKI.Dir
	}
	return "the one in " + c.PKI.Dir
}

func backupPlanText(c *inventory.Cluster) string {
	b := c.Backup
	switch {
	case !b.IsScheduled() && b.To == "":
		return "none"
	case !b.IsScheduled():
		return "continuously to " + b.To
	case b.To == "":
		return fmt.Sprintf("snapshots on each host (%s), and none off the hosts", b.Schedule)
	case c.SendsSnapshots():
		return fmt.Sprintf("snapshots on each host (%s), of which one is sent to %s", b.Schedule, b.To)
	}
	return fmt.Sprintf("snapshots on each host (%s), and continuously to %s", b.Schedule, b.To)
}

// PlanEvent is the line of apply's JSON output with the plan.
type PlanEvent struct {
	Time        time.Time  `json:"time"`
	Kind        string     `json:"kind"`
	Plan        *plan.Plan `json:"plan"`
	Fingerprint string     `json:"fingerprint"`
}

// NewPlanEvent returns the JSON line for a plan.
func NewPlanEvent(p *plan.Plan) PlanEvent {
	return PlanEvent{Time: time.Now(), Kind: "plan", Plan: p, Fingerprint: p.Fingerprint()}
}
