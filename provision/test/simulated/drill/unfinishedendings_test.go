//go:build linux

package drill

import (
	"slices"
	"strings"
)

// ending is what happens after the kill.
type ending int

// The second host is lost alone, because a recovery has its only data on the first, and the third may be the new one.
const (
	noLoss ending = 1 << iota
	oneLost
	majorityLost
	// hostReturns goes on without the second host, which is entered again later.
	hostReturns
	givesUp
	// givesUpWithout does so while the first host, which has come furthest, is off. That host then returns.
	givesUpWithout
	// allReboot lets the old members serve again if they can.
	allReboot
	// repeats runs the same command again, as a pipeline does.
	repeats
)

var endingNames = []string{"none", "one", "majority", "returns", "gives-up", "gives-up-without", "reboot", "repeats"}

// progress is how far a killed operation has come.
type progress struct {
	// putAside says that it has begun to replace the data.
	putAside bool
	// reversible says that it is certainly before its point of no return.
	reversible bool
}

// afterKill plays an ending.
func (e *episode) afterKill(args []string, how ending, reached progress) {
	if how == allReboot {
		e.rebootAll()
	}
	serving := e.settle(e.machines)
	e.write(serving)
	if args[0] == "restore" {
		e.noteOldWrites(serving)
	}
	switch how {
	case repeats:
		e.repeat(args)
	case allReboot:
		e.insist(args)
	case givesUpWithout:
		e.giveUpWithout(e.machines[0], reached.reversible)
	case oneLost:
		e.loseAfterKill(1)
	case majorityLost:
		e.loseAfterKill(1, 2)
	case hostReturns:
		e.goOnWithout(1)
	case givesUp:
		e.giveUp(args[0], reached)
	}
	if args[0] == "remove" && how != givesUp {
		e.finishRemoval(how == noLoss)
	}
	if e.clientPKI != "" && !e.settleAdoption() {
		return
	}
	if len(e.leftBehind) > 0 {
		e.finishMove()
	}
	e.finishAll()
	if args[0] == "restore" {
		e.checkWayBack()
	}
}

// insist runs the restore again if the old members serve, although status names the abort then.
func (e *episode) insist(args []string) {
	if e.status().first().Next != "muster restore --abort" {
		return
	}
	if r := e.command(args...); r.code != 0 {
		e.fail(adviceRefused, "%s", r.problem())
	}
}

func (e *episode) rebootAll() {
	e.note("ACCIDENT: all machines reboot")
	for _, m := range e.machines {
		m.stop()
		m.start()
	}
}

func (e *episode) loseAfterKill(victims ...int) {
	e.note("ACCIDENT: the hosts %v are destroyed", victims)
	e.client.serving(e.machines[:1]) // the survivor has all writes
	e.lose(victims...)
}

// finishAll follows status until the cluster is healthy, and no operation is unfinished.
func (e *episode) finishAll() {
	for range maxSteps {
		if !e.repair() {
			e.fail(noWayOut, "a host has the data, but the cluster cannot be repaired")
		}
		findings := e.status().Findings
		at := slices.IndexFunc(findings, func(f finding) bool { return strings.HasSuffix(f.Code, "unfinished") })
		if at < 0 {
			e.checkTidy()
			return
		}
		e.note("muster status: %s", describe(findings[at]))
		if replacesData(findings[at].Next) {
			e.fail(needlessLoss, "the cluster is healthy, but status names a command that can replace its data")
		}
		if r := e.runNamed(findings[at].Next); r.code != 0 {
			e.fail(adviceRefused, "%s", r.problem())
		}
	}
	e.fail(noProgress, "the operation stays unfinished")
}

func replacesData(command string) bool {
	return strings.HasPrefix(command, "muster restore") || strings.HasPrefix(command, "muster recover")
}

// goOnWithout repairs the cluster without a host, and then enters that host again with all that it had.
func (e *episode) goOnWithout(victim int) {
	e.note("ACCIDENT: host %d fails, and the operator deletes it from the inventory", victim)
	e.client.serving(e.machines[:1])
	all, away := slices.Clone(e.machines), e.machines[victim]
	away.stop()
	e.machines = slices.Delete(e.machines, victim, victim+1)
	e.writeInventory()
	e.finishAll()
	e.write(e.machines)
	e.note("the host is repaired, and the operator enters it again")
	others := e.machines
	e.machines = all
	away.start()
	e.writeInventory()
	e.client.use(others) // its member may still have the data of an earlier cluster
	if f := e.status().first(); replacesData(f.Next) {
		e.fail(needlessLoss, "the cluster is sound, but status says: %s", describe(f))
	}
	e.client.use(e.machines)
}

// giveUp takes the way back that status names, if there is one. No write may be lost then.
func (e *episode) giveUp(command string, reached progress) {
	e.note("the operator gives up")
	back := "muster adopt --undo"
	if command != "adopt" {
		back = "muster restore --abort"
	}
	findings := e.status().Findings
	says := func(f finding) bool { return strings.Contains(f.Remedy, back) }
	interrupted := slices.ContainsFunc(findings, func(f finding) bool { return f.Code == "interrupted" })
	switched := reached.putAside && slices.ContainsFunc(findings, func(f finding) bool { return f.Code == "unfinished" })
	switch offered := slices.ContainsFunc(findings, says); {
	case command == "remove":
		if back = "muster replace " + e.machines[2].name; slices.ContainsFunc(findings, says) {
			e.runNamed(back)
		}
		return
	case command == "adopt" && !offered:
		return
	case !offered && (interrupted || switched):
		if reached.reversible {
			e.fail(noWayOut, "no new member has started, but status names no way back: %s", describe(findings...))
		}
		return
	case command != "adopt":
		e.setServerBack()
	}
	e.model.announced = set{}
	if !slices.ContainsFunc(findings, says) { // before the switch
		e.rebootAll()
		e.settle(e.machines)
		if e.status().first().Code == "writes-blocked" { // only the operator knows that the command will not be repeated
			e.mustRun("apply")
		}
		return
	}
	if r := e.runNamed(back); r.code != 0 {
		e.fail(adviceRefused, "%s", r.problem())
	}
	for _, m := range e.machines {
		if exists(m.path("etc/muster/adopted.json")) {
			e.fail(noProgress, "the undo has succeeded, but %s stays adopted", m.name)
		}
	}
}

// giveUpWithout aborts a restore while a host is off, if status offers that, and then starts the host.
func (e *episode) giveUpWithout(away *machine, reversible bool) {
	const abort = "muster restore --abort"
	e.note("ACCIDENT: %s is off, and the operator gives up", away.name)
	away.stop()
	others := slices.DeleteFunc(slices.Clone(e.machines), func(m *machine) bool { return m == away })
	s := e.status()
	interrupted := slices.ContainsFunc(s.Findings, func(f finding) bool { return f.Code == "interrupted" })
	switch f := s.first(); {
	case f.Next == abort && f.Needs == "":
	case interrupted && reversible:
		e.fail(noWayOut, "status does not begin with the abort: %s", describe(s.Findings...))
	case !reversible:
		away.start()
		return
	}
	e.model.announced = set{}
	if r := e.runNamed(abort); r.code != 0 {
		e.fail(adviceRefused, "%s", r.problem())
	}
	mustServe := func() {
		if !within(patience, func() bool { return len(e.client.serving(others)) == len(others) }) {
			e.fail(notServing, "the old members do not serve")
		}
		e.write(others)
	}
	mustServe()
	e.note("%s returns", away.name)
	away.start()
	e.settle(e.machines)
	mustServe()
	if f := e.status().first(); replacesData(f.Next) {
		e.fail(needlessLoss, "the old cluster is sound, but status says: %s", describe(f))
	}
}

// setServerBack reports whether the inventory had another server.
func (e *episode) setServerBack() bool {
	if !e.changesServer {
		return false
	}
	e.note("the operator sets server.binary back")
	e.etcd, e.changesServer = !e.etcd, false
	e.writeInventory()
	return true
}

// finishRemoval deletes the third host from the inventory. If asks is set, it first ends the removal as status says.
func (e *episode) finishRemoval(asks bool) {
	leaving := e.machines[2]
	for steps := 0; asks; steps++ {
		f := e.status().first()
		e.note("muster status: %s", describe(f))
		if f.Needs == "inventory" {
			break
		}
		if steps == maxSteps || (f != finding{} && f.Next != "muster remove "+leaving.name) {
			e.fail(noWayOut, "status does not lead to the end of the removal")
		}
		if r := e.runNamed("muster remove " + leaving.name); r.code != 0 {
			e.fail(adviceRefused, "%s", r.problem())
		}
	}
	if !asks && len(e.client.serving(e.machines[2:])) > 0 { // it is still a member
		return
	}
	e.machines = e.machines[:2]
	e.writeInventory()
}
