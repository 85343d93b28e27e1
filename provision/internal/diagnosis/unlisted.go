package diagnosis

import (
	"fmt"
	"slices"
	"strings"
)

// HealthyUnlisted returns the members that work on machines which the inventory lacks.
func (e Evidence) HealthyUnlisted() []UnlistedMember { return only(e.Unlisted, e.isHealthy) }

func (e Evidence) isHealthy(m UnlistedMember) bool {
	if led, answered := m.Led.Get(); answered {
		return led
	}
	return e.contactWith(m.ID).heard
}

// SilentUnlisted returns the members that do not answer, and that the inventory may lack only because it is old.
func (e Evidence) SilentUnlisted() []UnlistedMember {
	return only(e.Unlisted, func(m UnlistedMember) bool {
		hasItsName := e.Of(m.Name).Name != "" // only replace removes such a member
		return !e.isHealthy(m) && !m.Dropped && !hasItsName
	})
}

func (m UnlistedMember) name() string { return m.Name }

// healthyUnlistedMembers is about identity, because any command that repairs the hosts would remove those members.
func healthyUnlistedMembers(c *cluster) Findings {
	healthy := c.HealthyUnlisted()
	if len(healthy) == 0 {
		return nil
	}
	var listed, wanted []string
	for _, v := range c.voters {
		listed = append(listed, v.Name+" at "+v.PeerURL)
	}
	for _, h := range c.hosts {
		wanted = append(wanted, h.Name+" at "+h.PeerURL)
	}
	f := Finding{Where: Cluster, Code: MembersDiffer, Needs: Inventory, Next: status}
	f.What = fmt.Sprintf("the inventory lacks the machine of the healthy member %s: the cluster has %s; the inventory has %s",
		names(healthy, ", "), strings.Join(listed, ", "), strings.Join(wanted, ", "))
	if joinedLater := slices.ContainsFunc(healthy, func(m UnlistedMember) bool { return !m.Dropped }); joinedLater {
		f.Blocks = true
		f.Remedy = "this inventory is older than the cluster, so get the current one (git pull); " +
			"to take a member out, use muster remove with an inventory that has it"
		return Findings{f}
	}
	f.Remedy = "if the member is meant to leave, as in an unfinished move, muster plan shows the remaining steps, " +
		"and muster apply takes them; otherwise get the current inventory (git pull)"
	return append(Findings{f}, unreachableHosts(c)...) // the rest of the move needs its hosts
}

func (m UnlistedMember) cause() string {
	return fmt.Sprintf("the inventory lacks the member %s (%s), which does not answer, and may have been written before that member joined",
		m.Name, m.ID)
}

func (m UnlistedMember) fix() string {
	return "get the current inventory (git pull); if the machine of that member is lost for good, run muster ctl -- member remove " + m.ID
}

func silentUnlistedMembers(c *cluster) (found Findings) {
	for _, m := range c.SilentUnlisted() {
		found = append(found, Finding{Where: Cluster, Code: MembersDiffer, Needs: Inventory, Next: status, What: m.cause(), Remedy: m.fix()})
	}
	return found
}

func leftBehind(c *cluster) (found Findings) {
	for _, m := range only(c.Former, func(m FormerMember) bool { return m.Runs.Is(isTrue) }) {
		found = append(found, Finding{
			Where: Cluster, Code: LeftRunning, Needs: Shutdown, Next: status,
			What:   fmt.Sprintf("the former member %s still runs at %s, with the data of the replaced cluster %s", m.Name, m.ClientURL, m.ClusterID),
			Remedy: "turn that machine off, and remove its address from the endpoints of all clients",
		})
	}
	return found
}
