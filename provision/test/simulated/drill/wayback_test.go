//go:build linux

package drill

import (
	"maps"
	"regexp"
)

var wayBackCommand = regexp.MustCompile(`muster restore (\S*/before-restore/[\w.-]+)`)

// noteWayBack remembers the last snapshot of a replaced state that an output offers.
func (e *episode) noteWayBack(output string) {
	for _, match := range wayBackCommand.FindAllStringSubmatch(output, -1) {
		e.wayBack = match[1]
	}
}

// noteOldWrites adds what the members have acknowledged, if they are still those of the old cluster.
func (e *episode) noteOldWrites(serving []*machine) {
	for _, m := range serving {
		if state, err := e.client.read(m.endpoint()); err == nil && len(e.oldWrites.without(state)) == 0 {
			maps.Copy(e.oldWrites, e.model.required().within(state))
		}
	}
}

// checkWayBack restores the printed way back, which must have every write of the old cluster.
func (e *episode) checkWayBack() {
	missing := func() set {
		var state set
		if !within(patience, func() (read bool) {
			var err error
			state, err = e.client.read(e.machines[0].endpoint())
			return err == nil
		}) {
			e.fail(notServing, "%s answers no read", e.machines[0].name)
		}
		return e.oldWrites.without(state)
	}
	if e.wayBack == "" {
		if lost := missing(); len(lost) > 0 {
			e.fail(lastCopy, "the restore has replaced the writes %v, and has printed no way back", lost)
		}
		return
	}
	e.note("muster restore %s", e.wayBack)
	if r := e.confirmed("restore", e.wayBack); r.code != 0 {
		e.fail(brokenDrill, "%s", r.problem())
	}
	if lost := missing(); len(lost) > 0 {
		e.fail(silentLoss, "the way back lacks the writes %v", lost)
	}
}
