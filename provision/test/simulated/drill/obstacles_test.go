//go:build linux

package drill

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"muster/provision/simulated"
)

// Variants of the obstacles: the routine work that is done in spite of them.
const (
	noWork        = "nothing else is done"
	newSetting    = "a setting is changed"
	renewal       = "the certificates are renewed"
	memberStopped = "other members are stopped"
)

// obstacleKinds hinder muster, and leave a healthy cluster serving.
func obstacleKinds() []kind {
	work := []string{noWork, newSetting, renewal}
	return []kind{
		{name: "SSH refused", weight: 3, ofHosts: true, cause: (*episode).refuseSSH, variants: work},
		{name: "client port closed", weight: 3, ofHosts: true, cause: (*episode).closeClientPorts, variants: work},
		{name: "backup store hidden", weight: 2, continuous: true, cause: (*episode).hideStore, variants: []string{noWork}},
		{name: "slow link", weight: 1, cause: (*episode).slowLink, variants: []string{noWork, newSetting}},
		{name: "host away", weight: 3, peers: true, cause: (*episode).keepAway, variants: []string{newSetting, renewal, memberStopped}},
	}
}

// firstWithObstacles keeps the plans of the lower seeds.
const firstWithObstacles = 2_000_000

// addObstacle replaces an accident, so that the episodes do not get longer.
func (p *plan) addObstacle(r *rand.Rand) {
	a := &p.accidents[r.IntN(len(p.accidents))]
	a.kind = pick(r, p.urn(obstacleKinds())...)
	a.variant = pick(r, a.variants...)
	a.victims = slices.Sorted(slices.Values(r.Perm(p.members)[:pick(r, 1, p.members/2+1, p.members)]))
	p.continuous = p.continuous || a.continuous
}

func (e *episode) refuseSSH(a accident) {
	for _, m := range e.victims(a) {
		m.faults.RefuseConnections = true
	}
	e.workHindered(a)
}

// closeClientPorts closes the ports for all hosts. The client still reaches them.
func (e *episode) closeClientPorts(a accident) {
	for _, victim := range e.victims(a) {
		for _, m := range e.machines {
			m.faults.Unreachable = append(m.faults.Unreachable, victim.ports.Client)
		}
	}
	e.workHindered(a)
}

func (e *episode) hideStore(a accident) {
	e.store.hidden.Store(true)
	e.workHindered(a)
}

// slowLink ends before the repair, which would take minutes over it.
func (e *episode) slowLink(a accident) {
	for _, m := range e.machines {
		m.faults.RoundTrip = 650 * time.Millisecond
	}
	e.workHindered(a)
	e.removeObstacles()
}

func (e *episode) workHindered(a accident) {
	e.hindered = true
	for _, m := range e.machines {
		m.injectFaults()
	}
	e.work(a)
	if e.intact {
		e.checkNotCalledDead(e.status())
	}
}

func (e *episode) work(a accident) result {
	switch a.variant {
	case noWork:
		return result{}
	case renewal:
		return e.command("certs", "renew", "--all", "--timeout", briefly)
	case newSetting:
		e.workstation.snapshotCount++
		e.writeInventory()
	}
	return e.command("apply", "--timeout", briefly)
}

// checkNotCalledDead is check 10, for a cluster that has had no accident since it was healthy.
func (e *episode) checkNotCalledDead(s status) {
	rebuilds := slices.ContainsFunc(s.Findings, func(f finding) bool {
		return f.Code == "majority-lost" || f.Code == "data-lost" || rebuildCommand.MatchString(f.Next)
	})
	if rebuilds || s.Verdict.Writes == "no" && e.status().Verdict.Writes == "no" { // once may be an election
		e.fail(calledDead, "%s: %s", s.Verdict.Text, describe(s.Findings...))
	}
}

var rebuildCommand = regexp.MustCompile(`^muster (restore|recover|replace)\b`)

// namesObstacle reports whether status asks the operator to let muster see more.
func (s status) namesObstacle() bool {
	gap := func(f finding) bool { return f.Code == "not-read" || f.Code == "host-unreachable" }
	if s.code == 0 {
		return slices.ContainsFunc(s.Findings, gap)
	}
	return gap(s.first()) || slices.Contains([]string{"inspection", "network", "backup-store"}, s.first().Needs)
}

func (e *episode) removeObstacles() {
	if !e.hindered {
		return
	}
	e.note("the operator removes the obstacles")
	e.hindered = false
	for _, m := range e.all {
		m.faults = simulated.Faults{ClockOffset: m.faults.ClockOffset}
		m.injectFaults()
	}
	if e.continuous {
		e.store.hidden.Store(false)
	}
}

// keepAway turns a host off during routine work. With an otherwise healthy cluster it is check 11.
func (e *episode) keepAway(a accident) {
	away := e.machines[a.number%len(e.machines)]
	checked := e.intact && !e.hindered && !e.workstation.pkiMissing && exists(filepath.Join(e.workstation.pki(), "ca.key"))
	e.note("%s is turned off", away.name)
	away.stop()
	present := e.ready()
	if a.variant == memberStopped {
		for _, m := range present[:len(present)/2] {
			if output, code := m.host.Console(e.t.Context(), "systemctl stop musterd"); code != 0 {
				e.fail(brokenDrill, "%s", output)
			}
		}
	} else {
		e.settle(e.machines)
	}
	certificates := serverCertificates(present)
	r := e.work(a)
	if !checked || r.killed || r.lostCertificates {
		e.intact = false
		return
	}
	if r.code != 1 || !strings.Contains(r.text, away.name) {
		e.fail(workBlocked, "the command must name %s and exit with 1, not %d", away.name, r.code)
	}
	if !within(patience, func() bool { return len(e.client.serving(present)) == len(present) }) {
		e.fail(workBlocked, "not all members on the other hosts serve")
	}
	for i, now := range serverCertificates(present) {
		if a.variant == renewal && now == certificates[i] {
			e.fail(workBlocked, "%s has its old certificate", present[i].name)
		}
	}
	e.checkNotCalledDead(e.status())
	e.startMachines()
	e.settle(e.machines)
	r = e.command("apply")
	if r.killed || r.lostCertificates {
		return
	}
	if r.code > 0 || e.muster("plan").code != 0 {
		e.fail(workBlocked, "%s has not caught up with the next apply", away.name)
	}
}

func serverCertificates(machines []*machine) (texts []string) {
	for _, m := range machines {
		text, _ := os.ReadFile(m.path("etc/muster/pki/server.crt"))
		texts = append(texts, string(text))
	}
	return texts
}
