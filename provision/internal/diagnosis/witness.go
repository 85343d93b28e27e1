package diagnosis

import (
	"fmt"
	"regexp"
	"slices"
)

// quoteWitnesses adds the last error of a unit that a member needs to the finding about that member.
func (d *diagnosis) quoteWitnesses() {
	for i, f := range d.found {
		explains := slices.Contains([]Code{DiskUnmounted, KubeletStopped, MemberStopped, CannotStart, MemberFailing}, f.Code)
		witness := d.named(f.Where).Witness
		if witness.Line == "" || !explains || (f.Code == MemberFailing && exitLine(d.named(f.Where).Host) != "") {
			continue
		}
		d.found[i].quote(witness)
		if f.Code == MemberStopped && d.named(f.Where).Start != "" {
			d.found[i].Needs, d.found[i].Remedy = Inspection, "repair that unit, and "+f.Remedy
		}
	}
}

var noNetwork = regexp.MustCompile(`(?i)timeout|timed out|unreachable|no route|no such host|lookup `)

// blameWorkstation gives one finding if no packet reaches any host. They rarely fail all at once.
func (d *diagnosis) blameWorkstation() {
	silent := d.only(func(h host) bool { return noNetwork.MatchString(h.Unreachable) && h.Member.ID == "" })
	if len(d.hosts) < 2 || len(silent) < len(d.hosts) || len(d.APIServers) > 0 {
		return
	}
	d.found = slices.DeleteFunc(d.found, func(f Finding) bool {
		follows := f.Code == NotRead && (f.Needs == Machine || f.Where != Cluster)
		return f.Code == HostUnreachable || follows
	})
	d.found = slices.Insert(d.found, 0, Finding{
		Where: Cluster, Code: HostUnreachable, Needs: Machine, Next: status,
		What: fmt.Sprintf("this workstation reaches none of the %d hosts (%s)", len(d.hosts), d.hosts[0].Unreachable),
		Remedy: "check the network of this workstation first: its VPN, routes, DNS and bastion; if that works, start the machines; " +
			"if they are lost, enter new ones in the inventory and run muster status again",
	})
}

var changedKey = regexp.MustCompile(`host key (has changed|does not match)`)
