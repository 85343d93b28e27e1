package question

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// Remove is the form for taking one host out of a cluster.
func Remove(c *inventory.Cluster, host string, o provision.Outlook, data bool) Form {
	f := Form{
		Title: fmt.Sprintf("Remove %s from %s", host, c.Name), Hosts: named(c, host),
		Lost:  []string{"no write; its data stays on the host"},
		Pause: "none for clients that know another member", After: tolerance(o.Others, o.Working),
		Undo: "to add it again, run muster replace " + host,
	}
	if data {
		f.Lost[0], f.Undo = "its copy of the data and its scheduled snapshots, but no write", "to add it again, run muster apply"
	}
	if o.Members == 0 { // such as a clone, whose data may be its own
		f.Title, f.Pause, f.Undo = fmt.Sprintf("Clear %s, which is no member of %s", host, c.Name), "", ""
		if data {
			f.Lost[0], f.Undo = "the data and the scheduled snapshots on this host", "none"
		}
	}
	if len(o.APIServers) > 0 {
		f.Notes = []string{"the kube-apiserver restarts without this member on " + strings.Join(o.APIServers, ", ")}
		f.Pause = withKubernetes(f.Pause, apiServersOf(c))
	}
	return f
}

// Reset is the form for clearing all hosts of an inventory.
func Reset(c *inventory.Cluster, o provision.Outlook, data bool) Form {
	subject := c.Name
	if o.Copy {
		subject = "this copy of " + c.Name
	}
	f := Form{Title: "Uninstall " + subject, Hosts: c.Hosts, Lost: []string{"no write; the data stays on the hosts"}}
	f.Undo = "to start it again, run muster apply"
	if data {
		f.Title, f.Lost[0], f.Undo = "Erase "+subject, "all data on these hosts", "only from a backup"
	}
	if data && !o.Copy {
		f.Name = c.Name
	}
	if o.Serves {
		f.Pause = "it serves now; its clients, such as Kubernetes, lose their database"
	} else if o.Silent {
		f.Pause = "it may serve, but does not answer; any clients lose their database"
	}
	if data && !o.Copy {
		f.Undo = "from a snapshot with all writes, which muster saves first"
	}
	if o.Elsewhere {
		// A command in the text would get the flags of this run, and so the wrong inventory.
		f.Title, f.Pause = fmt.Sprintf("Clear these hosts of %s, which has members on other hosts", subject), ""
		f.Undo = "add the hosts again, with the inventory of the whole cluster"
	}
	if o.Elsewhere && o.Voters > 0 {
		f.After = tolerance(o.Voters+o.Others, o.Working)
		f.Notes = []string{"THEIR MEMBERS STILL VOTE; remove them first, with the inventory of the whole cluster"}
	}
	if len(o.APIServers) > 0 {
		f.Notes = append(f.Notes, "the kube-apiserver loses its certificates for etcd on "+strings.Join(o.APIServers, ", "))
	}
	return f
}

// Files lists what is removed from each machine. Machines with the same list are grouped.
func Files(removal map[string][]string) (text string) {
	var lists []string
	sharers := map[string][]string{}
	for _, h := range slices.Sorted(maps.Keys(removal)) {
		list := "  " + strings.Join(removal[h], "\n  ") + "\n"
		if sharers[list] == nil {
			lists = append(lists, list)
		}
		sharers[list] = append(sharers[list], h)
	}
	for _, list := range lists {
		text += fmt.Sprintf("to remove from %s:\n%s", strings.Join(sharers[list], ", "), list)
	}
	return text
}

// Replace is the form for giving hosts new members. replace also does what apply does, so the
// form does not stand for the changes in rest.
func Replace(c *inventory.Cluster, hosts []string, p *plan.Plan) (f Form, rest *plan.Plan) {
	f = Form{
		Title: fmt.Sprintf("Replace %s of %s", count(len(hosts), "member"), c.Name), Hosts: named(c, hosts...),
		Lost:  []string{"no write that the other members have"},
		Pause: "none", After: tolerance(len(c.Hosts), len(c.Hosts)-len(LeftOut(c, p))),
		Undo: "none; a removed member cannot join again",
	}
	rest = &plan.Plan{Cluster: p.Cluster, Hosts: p.Hosts}
	for _, change := range p.Changes {
		host, _, _ := strings.Cut(strings.TrimPrefix(change.Name, "hosts/"), "/") // of a member, or of its certificate
		if !slices.Contains(hosts, cmp.Or(change.Host, host)) {
			rest.Changes = append(rest.Changes, change)
		} else if change.Task == plan.MoveDataAside {
			f.Lost[0] = "no write that the other members have; old data is only renamed"
		}
	}
	if slices.ContainsFunc(rest.Changes, func(c plan.Change) bool { return c.Action == plan.Restart }) {
		f.Pause = "possible during the restarts above"
	}
	if slices.ContainsFunc(p.Changes, func(c plan.Change) bool { return c.Task == plan.FollowMembers && c.Action == plan.Update }) {
		f.Pause = withKubernetes(f.Pause, apiServersOf(c))
	}
	if !rest.Empty() {
		rest.Overview.Server = p.Overview.Server
		f.Title += ", and make the changes above"
	}
	return f, rest
}

// LeftOut returns the hosts for which a plan does nothing, or not everything.
func LeftOut(c *inventory.Cluster, p *plan.Plan) (names []string) {
	for _, h := range c.Hosts {
		isNote := func(c plan.Change) bool { return c.Action == plan.Note && c.Kind == plan.Member && c.Name == h.Name }
		if slices.ContainsFunc(p.Changes, isNote) {
			names = append(names, h.Name)
		}
	}
	return names
}
