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
func unexplainedFailure(c *cluster, a APIServer) (Connection, bool) {
	for _, conn := range a.Connections {
		h := c.named(conn.Member)
		if conn.Step == LoadFiles || (conn.Step != "" && (conn.Member == "" || h.Answers())) {
			return conn, true
		}
	}
	return Connection{}, false
}

func noConnection(c *cluster, a APIServer) (Finding, bool) {
	if !a.cutOff() {
		return Finding{}, false
	}
	conn, unexplained := unexplainedFailure(c, a)
	if unexplained {
		return failedConnection(c, a, conn), true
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

func someConnections(c *cluster, a APIServer) (Finding, bool) {
	conn, found := unexplainedFailure(c, a)
	f := failedConnection(c, a, conn)
	f.Code, f.Warning = APIServerNotReady, true
	return f, found
}

func failedConnection(c *cluster, a APIServer, conn Connection) Finding {
	f := Finding{Where: a.Machine, Code: APIServerLockedOut, Next: apply}
	switch conn.Step {
	case LoadFiles:
		f.What = fmt.Sprintf("the kube-apiserver cannot load its certificate files for the members (%s, %s, %s): %s", a.CAFile, a.ClientFile,
			a.KeyFile, conn.Error)
	case TrustMember:
		f.What = fmt.Sprintf("with %s, the kube-apiserver refuses the certificate at %s: %s", a.CAFile, conn.Address, conn.Error)
	case BeAccepted:
		f.What = fmt.Sprintf("%s refuses the kube-apiserver's certificate %s: %s", conn.Address, a.ClientFile, conn.Error)
	default:
		f.What = fmt.Sprintf("the kube-apiserver cannot connect to %s of its %s: %s%s", conn.Address, a.Flag, conn.Error, conn.Route)
	}
	routeFix, _ := conn.Route.fix(conn.Address)
	switch wrongAddress := conn.Member == "" && (conn.Step == Connect || strings.Contains(conn.Error, "mismatch")); {
	case wrongAddress && conn.Step != LoadFiles && a.Follows:
		f.Remedy = apply.run() + " to correct its manifest"
	case wrongAddress && conn.Step != LoadFiles:
		f.Needs, f.Next = Inspection, status
		f.Remedy = "no member has that address: repair the load balancer if it is one, or " + cmp.Or(a.Instruction, "correct "+a.Flag)
	case conn.Step == Connect && routeFix == "" && a.cutOff() && len(a.Connections) > 1:
		f.What += ", nor to any other member"
		f.Needs, f.Next = Network, status
		f.Remedy = "look for a firewall rule on " + a.Machine + " first (nft list ruleset), and then for one on the way that does not admit " +
			cmp.Or(conn.Route.Source, "its address")
	case conn.Step == Connect:
		f.Needs, f.Next, f.Remedy = Network, status, cmp.Or(routeFix, OpenPort(conn.Member, conn.Address))
	case a.Delivered:
		f.Remedy = apply.run() + "; if that refuses a file of another CA, move the file away first"
	default:
		f = newFiles(c, a, f)
	}
	return f
}
