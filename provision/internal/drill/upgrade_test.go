//go:build linux

package drill

import (
	"slices"
	"testing"
)

// TestUpgrade follows docs/upgrading.md from the last release to the present one and back, twice.
// The client writes during each apply, and the checks of the drill follow it.
func TestUpgrade(t *testing.T) {
	if *releasedFlag == "" {
		t.Skip("it needs -drill.released; run make test-upgrade")
	}
	released, present := preparePrograms(t, *releasedFlag), preparePrograms(t, *programsFlag)
	e := newEpisode(t, plan{members: 3, continuous: true, snapshot: true, busy: true}, released)
	defer e.report()
	e.install()
	for _, next := range []programs{present, released, present, released} {
		e.programs = next
		before := e.model.required()
		if r := e.command("apply"); r.code != 0 {
			e.fail(noWayOut, "apply fails")
		}
		if len(e.model.required().without(before)) == 0 {
			e.fail(notServing, "no write was acknowledged during apply")
		}
		if !within(patience, func() bool { return e.status().code == 0 }) {
			e.fail(noWayOut, "status fails after apply")
		}
		e.repair()
		required := e.model.required()
		complete := func(s source) bool { return len(required.without(s.writes)) == 0 }
		if !within(patience, func() bool { return slices.ContainsFunc(e.backupSources(), complete) }) {
			e.fail(wrongBackup, "no backup has every write")
		}
		e.checkBackups()
	}
	if len(e.model.excused) > 0 {
		e.fail(silentLoss, "%v are lost", e.model.excused)
	}
}
