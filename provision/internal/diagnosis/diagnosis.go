// Package diagnosis turns what was observed of a cluster into findings: causes, each with the next
// command. It is pure. All commands that inspect or repair a cluster use it, so they agree.
//
// It prefers the way that loses least: starting a machine to replacing its member, replacing a
// member to a recovery, a recovery to a restore.
package diagnosis

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"muster/provision/internal/catalog"
)

// Of returns the findings in the order in which to act on them. A cluster is healthy if all of
// them are warnings.
func Of(o Observation) Findings {
	d := withoutOutcasts(o)
	if !d.unadopted() && !d.otherClusters() && !d.restoredByHand() && !d.outsiders() && !d.nothingInstalled() {
		d.damage()
	}
	d.kubernetesDown()
	d.holdBack()
	d.gaps()
	d.unexplained()
	d.access()
	d.obstructions()
	d.checkAdvice()
	d.quoteWitnesses()
	d.blameWorkstation()
	return d.found
}

// damage examines the cluster that the inventory describes.
func (d *diagnosis) damage() {
	for _, r := range table() {
		if r.find != nil && !d.has(r.hiddenBy...) && (!r.repair || !d.rebuilding && !d.has(Interrupted)) {
			r.find(d)
		}
	}
}

func newDiagnosis(o Observation) *diagnosis {
	d := &diagnosis{Observation: o, records: o.Records()}
	for _, h := range o.Hosts {
		state := dataOf(h)
		file, _ := h.memberFile() // dataOf reports a damaged one
		state.cluster = cmp.Or(file.Cluster, h.ClusterID)
		d.hosts = append(d.hosts, host{h, state})
	}
	d.markOtherClusters()
	return d
}

type diagnosis struct {
	Observation
	hosts   []host
	records catalog.Records
	found   Findings
	// rebuilding reports that only recover or restore can help.
	rebuilding bool
	// askedAPIServers reports that no other finding has hidden the rule on the kube-apiservers.
	askedAPIServers bool
	// apart are the hosts that serve another cluster, and splitText says so.
	apart     []host
	splitText string
}

type host struct {
	Host
	data data
}

func (d *diagnosis) add(f Finding) { d.found = append(d.found, f) }

func (d *diagnosis) has(codes ...Code) bool { return len(d.found.With(codes...)) > 0 }

// explained reports whether a finding says why the member of a host does not serve.
func (d *diagnosis) explained(h host) bool {
	return slices.ContainsFunc(d.found, func(f Finding) bool { return f.Where == h.Name && !f.Warning })
}

func (d *diagnosis) only(is func(host) bool) []host {
	return slices.DeleteFunc(slices.Clone(d.hosts), func(h host) bool { return !is(h) })
}

func (d *diagnosis) serving() []host { return d.only(func(h host) bool { return h.Member.Serves }) }

func names(hosts []host, separator string) string {
	var all []string
	for _, h := range hosts {
		all = append(all, h.Name)
	}
	return strings.Join(all, separator)
}

// nothingInstalled handles hosts that have no member and no sign of one that was lost.
func (d *diagnosis) nothingInstalled() bool {
	if len(d.only(func(h host) bool {
		return h.Unreachable != "" || h.Installed || h.MissingMount != "" && d.Workstation.ClusterID != "" || h.Interrupted.Verb != "" || h.data.lost()
	})) > 0 {
		return false
	}
	if (d.Workstation.ClusterID != "" || d.hasBackup()) && len(d.only(func(h host) bool { return h.HasData })) == 0 {
		return false
	}
	kept := d.only(func(h host) bool { return h.HasData && h.ClusterID != "" })
	if len(kept) > 0 && (d.applyRefuses() || len(kept) < len(d.hosts) || slices.ContainsFunc(kept, d.moved)) {
		return false
	}
	what := "nothing is installed on the hosts"
	if len(kept) > 0 {
		what += ", but they have the data of cluster " + kept[0].ClusterID
		d.clocks()
		d.fullDisks()
	}
	if d.Workstation.ClusterID != "" {
		d.unclaimedData()
	}
	f := Finding{Where: Cluster, Code: NotInstalled, What: what, Remedy: apply.run(), Next: apply}
	if cause, fix := d.hiddenBackup(); cause != "" && len(kept) == 0 {
		f.What += ", and it is unknown whether the cluster has existed: " + cause
		f.Needs, f.Next = BackupStore, status
		f.Remedy = fix + ", and " + status.run() + "; only if this cluster is new, " + apply.String() + " creates an empty one"
	}
	d.add(f)
	return true
}

// hiddenBackup says why a backup may exist although none was found, and how to find out.
func (d *diagnosis) hiddenBackup() (cause, fix string) {
	b, w := d.Backup, d.Workstation
	switch {
	case b == nil || !w.Deleted.IsZero():
	case b.ReadError != "":
		return "its continuous backup cannot be read", "get access to the backup location"
	case path.IsAbs(b.EmptyPlace) && len(w.CAs) > 0: // only apply and restore create a CA
		return b.EmptyPlace + " is empty", "mount the backup there"
	}
	return "", ""
}

func (d *diagnosis) unreachable() {
	anyReached := slices.ContainsFunc(d.hosts, func(h host) bool { return h.Unreachable == "" })
	for _, h := range d.only(func(h host) bool { return h.Unreachable != "" }) {
		remedy := "start the machine; if it is lost or has a new address, enter the new one in the inventory and run muster status again"
		switch {
		case h.works():
			remedy = cmp.Or(h.UnreachableHint, "repair the SSH access") + "; the member on this host works"
		case d.Stacked && anyReached: // a new node needs kubeadm, and so a cluster that serves
			remedy = cmp.Or(h.UnreachableHint, "start the machine, or enter its new address") + "; if the machine is lost, delete it from the inventory and run muster status again"
		case h.UnreachableHint != "":
			remedy = h.UnreachableHint + "; if the machine is lost, enter a new one in the inventory and run muster status again"
		}
		what, noLogin := h.Unreachable, h.NoLogin
		if changedKey.MatchString(what) && h.Member.ID == "" {
			remedy = "first check that no second machine has this address (arping shows two answers then); otherwise " + remedy
		}
		if h.Member.Silent > 0 {
			const silent = "; the leader has no contact with its member either"
			what, noLogin.Cause = what+silent, noLogin.Cause+silent
		}
		d.add(Finding{Where: h.Name, Code: HostUnreachable, What: what, NoLogin: noLogin, Remedy: remedy, Needs: Machine, Next: status})
	}
}

func (d *diagnosis) leftBehind() {
	for _, m := range d.LeftBehind {
		d.add(Finding{
			Where: Cluster, Code: LeftRunning, Needs: Shutdown, Next: status,
			What:   fmt.Sprintf("the former member %s still runs at %s, with the data of the replaced cluster %s", m.Name, m.ClientURL, m.ClusterID),
			Remedy: "turn that machine off, and remove its address from the endpoints of all clients",
		})
	}
}

// moved reports whether the cluster knows the member of a host by another address than the inventory.
func (d *diagnosis) moved(h host) bool {
	if h.hasOldAddress() && d.replaced(h.data.cluster) { // the member list may be that of the later cluster
		return true
	}
	if v, listed := d.voter(h); listed && v.PeerURL != "" {
		return v.PeerURL != h.PeerURL
	}
	return h.Relocated || h.hasOldAddress()
}

// hasOldAddress reports whether the unit of a host has another peer URL than the inventory.
func (h host) hasOldAddress() bool {
	return h.InstalledPeerURL != "" && h.InstalledPeerURL != h.PeerURL
}

func (d *diagnosis) addresses() {
	for _, h := range d.only(func(h host) bool { return h.data.state == intact }) {
		switch {
		case d.moved(h):
			d.add(Finding{
				Where: h.Name, Code: AddressChanged, Next: apply, Remedy: apply.run() + " to move the member",
				What: "the inventory has the new address " + h.PeerURL + ", which the cluster does not know yet",
			})
		case h.hasOldAddress() && !h.Member.Serves:
			d.add(Finding{
				Where: h.Name, Code: AddressChanged, Next: apply, Remedy: apply.run(),
				What: fmt.Sprintf("%s has the address %s, but the cluster and the inventory have %s", h.Unit, h.InstalledPeerURL, h.PeerURL),
			})
		case h.NeedsReload && exitLine(h.Host) != "" && !d.applyRefuses():
			d.add(Finding{
				Where: h.Name, Code: MemberFailing, Next: apply, Remedy: apply.run(),
				What: fmt.Sprintf("%s has changed, but systemd still starts the earlier version, which exits with %s", h.Unit, exitLine(h.Host)),
			})
		case strings.Contains(exitLine(h.Host), "cannot assign requested address") && !d.explained(h):
			d.add(Finding{
				Where: h.Name, Code: AddressChanged, Needs: Inventory, Next: status,
				What: "the host does not have the address of " + h.PeerURL + " any more", Remedy: "enter its new address in the inventory (internalAddress)",
			})
		}
	}
}

func (d *diagnosis) missingImages() {
	for _, h := range d.only(func(h host) bool { return h.data.state == intact && h.ImageMissing && !h.Running && !d.explained(h) }) {
		d.add(Finding{
			Where: h.Name, Code: MemberStopped, Next: apply,
			What:   h.Unit + " cannot start: the container runtime has lost its image, or does not run",
			Remedy: "start the runtime if it is stopped, and run " + apply.String() + " to import the image",
		})
	}
}

func (d *diagnosis) stopped() {
	for _, h := range d.only(func(h host) bool {
		return h.data.state == intact && (h.Installed || !d.applyRefuses()) && !h.Started && !d.explained(h) && !d.blocksPeers(h)
	}) {
		next := apply
		if h.Start != "" && h.Installed && (d.applyRefuses() || len(d.Strangers) > 0 || 2*len(d.only(func(h host) bool { return h.Unreachable != "" })) >= len(d.hosts)) {
			next = onHost(h, h.Start)
		}
		d.add(d.afterServerChange(Finding{
			Where: h.Name, Code: MemberStopped, What: h.Unit + " is " + h.UnitState, Next: next,
			Remedy: fmt.Sprintf("run %s to start it; muster logs %s shows why it has stopped", next, h.Name),
		}))
	}
}

// quorumFirst puts the start of members before an unreachable host, if that alone ends an outage.
func (d *diagnosis) quorumFirst() {
	starts := d.found.With(KubeletStopped, CannotStart, MemberStopped, MemberFailing)
	starts = slices.DeleteFunc(starts, func(f Finding) bool { return f.Code == MemberFailing && f.Needs != "" })
	if away := d.found.With(HostUnreachable); len(d.serving()) == 0 && len(starts)+len(away) == len(d.found) {
		d.found = append(starts, away...)
	}
}

// applyRefuses reports whether another command has to come before apply.
func (d *diagnosis) applyRefuses() bool {
	return d.Workstation.NeedsKey || len(d.only(d.needsReplacement)) > 0
}

// uninstalled reports intact data without a server.
func (d *diagnosis) uninstalled() {
	next := d.installer()
	for _, h := range d.only(func(h host) bool { return h.data.state == intact && !h.Installed && !h.Started && !d.explained(h) }) {
		d.add(Finding{Where: h.Name, Code: MemberStopped, What: "the data is there, but " + h.Unit + " is " + h.UnitState, Next: next, Remedy: next.run()})
	}
}

func (d *diagnosis) memberLists() {
	f := Finding{Where: Cluster, Code: MembersDiffer, What: d.Disagreement, Remedy: apply.run(), Next: apply}
	if added := d.only(func(h host) bool { return h.data.state == bare }); len(added) > 0 {
		f.What = "no member is installed on " + names(added, ", ")
		f.Remedy = "if muster remove has taken a host out, delete it from the inventory; to add it to the cluster, " + apply.run()
	}
	if f.What != "" {
		d.add(f)
	}
}
