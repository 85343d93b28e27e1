package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// ConnectionStep is a step of a new connection from a kube-apiserver to a member.
type ConnectionStep string

// The steps, in their order.
const (
	LoadFiles   ConnectionStep = "files"
	Connect     ConnectionStep = "connect"
	TrustMember ConnectionStep = "member's certificate"
	BeAccepted  ConnectionStep = "client certificate"
)

// Connection is an attempt from the machine of a kube-apiserver, with its files.
type Connection struct {
	// Member is empty if the inventory does not know the address.
	Address, Member string
	// Step is the one that has failed, if any.
	Step  ConnectionStep `json:",omitzero"`
	Error string         `json:",omitzero"`
	Route Route          `json:",omitzero"`
}

// cutOff reports that a new connection to each endpoint has failed.
func (a APIServer) cutOff() bool {
	return len(a.Connections) > 0 && !slices.ContainsFunc(a.Connections, func(c Connection) bool { return c.Step == "" })
}

// unexplainedFailure returns a connection that has failed although its member serves, or is unknown.
func (d *diagnosis) unexplainedFailure(a APIServer) (Connection, bool) {
	for _, c := range a.Connections {
		h := d.named(c.Member)
		if c.Step == LoadFiles || (c.Step != "" && (c.Member == "" || h.Member.ID != "")) {
			return c, true
		}
	}
	return Connection{}, false
}

func (d *diagnosis) noConnection(a APIServer) (Finding, bool) {
	if !a.cutOff() {
		return Finding{}, false
	}
	c, unexplained := d.unexplainedFailure(a)
	if unexplained {
		return d.failedConnection(a, c), true
	}
	f := Finding{
		Where: a.Machine, Code: APIServerNotReady, Warning: true, Needs: Inspection, Next: status,
		What: "the kube-apiserver has no member that works: its " + a.Flag + " has only " + strings.Join(a.Members, ", "), Remedy: "repair that member first",
	}
	if a.Instruction != "" {
		f.Remedy += ", or " + a.Instruction
	}
	return f, true
}

func (d *diagnosis) someConnections(a APIServer) (Finding, bool) {
	c, found := d.unexplainedFailure(a)
	f := d.failedConnection(a, c)
	f.Code, f.Warning = APIServerNotReady, true
	return f, found
}

func (d *diagnosis) failedConnection(a APIServer, c Connection) Finding {
	f := Finding{Where: a.Machine, Code: APIServerLockedOut, Next: apply}
	switch c.Step {
	case LoadFiles:
		f.What = fmt.Sprintf("the kube-apiserver cannot load its certificate files for the members (%s, %s, %s): %s", a.CAFile, a.ClientFile, a.KeyFile, c.Error)
	case TrustMember:
		f.What = fmt.Sprintf("with %s, the kube-apiserver refuses the certificate at %s: %s", a.CAFile, c.Address, c.Error)
	case BeAccepted:
		f.What = fmt.Sprintf("%s refuses the kube-apiserver's certificate %s: %s", c.Address, a.ClientFile, c.Error)
	default:
		f.What = fmt.Sprintf("the kube-apiserver cannot connect to %s of its %s: %s%s", c.Address, a.Flag, c.Error, c.Route)
	}
	routeFix, _ := c.Route.fix(c.Address)
	switch wrongAddress := c.Member == "" && (c.Step == Connect || strings.Contains(c.Error, "mismatch")); {
	case wrongAddress && c.Step != LoadFiles && a.Follows:
		f.Remedy = apply.run() + " to correct its manifest"
	case wrongAddress && c.Step != LoadFiles:
		f.Needs, f.Next = Inspection, status
		f.Remedy = "no member has that address: repair the load balancer if it is one, or " + cmp.Or(a.Instruction, "correct "+a.Flag)
	case c.Step == Connect && routeFix == "" && a.cutOff() && len(a.Connections) > 1:
		f.What += ", nor to any other member"
		f.Needs, f.Next = Network, status
		f.Remedy = "look for a firewall rule on " + a.Machine + " first (nft list ruleset), and then for one on the way that does not admit " + cmp.Or(c.Route.Source, "its address")
	case c.Step == Connect:
		f.Needs, f.Next, f.Remedy = Network, status, cmp.Or(routeFix, OpenPort(c.Member, c.Address))
	case a.Delivered:
		f.Remedy = apply.run() + "; if that refuses a file of another CA, move the file away first"
	default:
		f = d.newFiles(a, f)
	}
	return f
}
