// Package plan has the changes that make a cluster what its inventory says, as a person reads and approves them.
package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
)

// Action says what is done to the thing a Change names. They appear in JSON
// output: do not rename.
type Action string

const (
	Create  Action = "create"
	Update  Action = "update" // content, mode, owner or setting
	Restart Action = "restart"
	Start   Action = "start"
	Remove  Action = "remove"
	Add     Action = "add"     // a member, as a learner
	Promote Action = "promote" // a learner, to a voter
	Note    Action = "note"    // it stays as it is, and somebody should know
)

// Kind says what a Change is about. They appear in JSON output: do not rename.
type Kind string

const (
	Account     Kind = "account"
	Directory   Kind = "directory"
	Program     Kind = "program"
	Link        Kind = "link"
	File        Kind = "file"
	Certificate Kind = "certificate"
	Unit        Kind = "unit"
	Record      Kind = "record"
	Service     Kind = "service"
	Member      Kind = "member"
	Backup      Kind = "backup"
	Image       Kind = "image"
	Manifest    Kind = "manifest"  // of a static pod
	ConfigMap   Kind = "configmap" // in Kubernetes
	Recipient   Kind = "recipient" // of the keys on the workstation
)

// Change is one thing that is not as it should be, and what is done about it.
type Change struct {
	// Host is the name in the inventory; empty for what concerns the
	// workstation or the cluster as a whole.
	Host   string `json:"host,omitempty"`
	Action Action `json:"action"`
	Kind   Kind   `json:"kind"`
	// Name is a path, a unit, an account or a member.
	Name string `json:"name"`
	// Details say what differs, one line each: "--heartbeat-interval: 100 -> 150".
	Details []string `json:"details,omitempty"`
	// Task says how the installer makes the change.
	Task Task `json:"-"`
	// Content identifies the content of a file that is created, if it is known before. It
	// is part of what a person agrees to, and is not shown. It leaves out the random suffix of a new cluster's token.
	Content string `json:"-"`
	// Shared says that the certificate is that of other clusters too, whose run
	// may make it first.
	Shared bool `json:"shared,omitempty"`
	// MemberID is the ID of the member to remove.
	MemberID uint64 `json:"-"`
}

// Plan is every change that makes a cluster what its inventory says: first
// those on the workstation, then those on each host in the order of the
// inventory, then those of the members, each in the order of execution.
type Plan struct {
	Cluster string   `json:"cluster"`
	Hosts   []string `json:"hosts"` // all of them
	Changes []Change `json:"changes"`
	// Recipients are those of the inventory. They are part of what a person agrees to, also if the
	// run for another cluster with the same certificates adds them first.
	Recipients []string `json:"-"`
	// Listeners has the members that are new or get another address.
	Listeners []Listener `json:"listeners,omitempty"`
	// Risks are what the changes would, or might, cost. Their codes are part of the fingerprint.
	Risks    []Risk   `json:"risks,omitempty"`
	Overview Overview `json:"-"`
}

// Risk is an outage or a loss that apply goes on with only if it is accepted.
type Risk struct {
	// Code is stable; docs/findings.md lists the values.
	Code string `json:"code"`
	// Cause says what would be lost, and Instead is the safe way.
	Cause   string `json:"cause"`
	Instead string `json:"instead"`
	// Flag accepts the risk in a script, such as "--accept-risk backups-deleted".
	Flag string `json:"flag"`
}

// riskCodes leaves out the causes, whose numbers change from hour to hour.
func (p *Plan) riskCodes() (codes []string) {
	for _, r := range p.Risks {
		codes = append(codes, r.Code)
	}
	slices.Sort(codes)
	return slices.Compact(codes)
}

// Overview is what a person wants to know before the single changes. It is not part of the fingerprint.
type Overview struct {
	// Server is the server that is installed, such as "musterd 0.8.0 -> 0.9.0"; empty if it stays.
	Server string
	// NewHosts have no installation yet.
	NewHosts []string
	// Restarts are the members that restart, in their order.
	Restarts []string
	// Harmful says that apply also asks about an outage or a loss, which the confirmation of the plan does not accept.
	Harmful bool
}

// Listener has the URLs on which the member of a host will listen.
type Listener struct {
	Host    string   `json:"host"`
	Peer    string   `json:"peer"`
	Clients []string `json:"clients"`
	Metrics []string `json:"metrics"`
}

// Empty says that nothing is to be done.
func (p *Plan) Empty() bool { return p.Len() == 0 }

// Len is how many changes there are. Notes are not changes.
func (p *Plan) Len() int {
	n := 0
	for _, c := range p.Changes {
		if c.Action != Note {
			n++
		}
	}
	return n
}

// Of returns the changes on one host, or with an empty name those on none.
func (p *Plan) Of(host string) []Change {
	var changes []Change
	for _, c := range p.Changes {
		if c.Host == host {
			changes = append(changes, c)
		}
	}
	return changes
}

// Fingerprint is equal for equal plans: 16 hexadecimal digits. Who makes a
// certificate that is shared, and what it then holds, makes no difference.
func (p *Plan) Fingerprint() string {
	sum := sha256.New()
	fmt.Fprintf(sum, "%q %q\n", p.Cluster, p.Hosts)
	for _, r := range p.Recipients {
		fmt.Fprintln(sum, r)
	}
	for _, c := range p.agreed() {
		fmt.Fprintln(sum, c.agreement())
	}
	for _, code := range p.riskCodes() {
		fmt.Fprintln(sum, "risk", code)
	}
	return hex.EncodeToString(sum.Sum(nil)[:8])
}

// agreement is everything in a change that a person agrees to.
func (c Change) agreement() string {
	return fmt.Sprintf("%q %q %q %q %q %q %t", c.Host, c.Action, c.Kind, c.Name, c.Details, c.Content, c.Shared)
}

// agreed returns the changes without what the run for another cluster, with the same
// certificates, may change meanwhile.
func (p *Plan) agreed() []Change {
	var changes []Change
	for _, c := range p.Changes {
		if c.Shared && c.Host == "" {
			continue
		}
		if c.Shared {
			c.Details = nil
		}
		changes = append(changes, c)
	}
	return changes
}

// Difference says in one line where two plans part, for a person who approved
// the first and is faced with the second.
func Difference(approved, now *Plan) string {
	before, after := approved.agreed(), now.agreed()
	for i, c := range after {
		if i >= len(before) || !same(c, before[i]) {
			return "not in the approved plan: " + c.String()
		}
	}
	if len(before) > len(after) {
		return "no longer in the plan: " + before[len(after)].String()
	}
	for _, r := range now.Risks {
		if !slices.Contains(approved.riskCodes(), r.Code) {
			return "not in the approved plan: the risk that " + r.Cause
		}
	}
	return ""
}

func same(a, b Change) bool { return a.agreement() == b.agreement() }

func (c Change) String() string {
	where := c.Host
	if where == "" {
		where = "cluster"
	}
	return where + ": " + c.sentence()
}
