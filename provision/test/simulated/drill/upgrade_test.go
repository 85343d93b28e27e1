//go:build linux

package drill

import (
	"bytes"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/sessions"
)

// TestUpgrade follows docs/upgrading.md from the last release to the present one and back, twice.
// The client writes during each apply, and the checks of the drill follow it.
func TestUpgrade(t *testing.T) {
	if *releasedFlag == "" {
		t.Skip("it needs -drill.released; run make test-upgrade")
	}
	released, present := preparePrograms(t, *releasedFlag), preparePrograms(t, *programsFlag)
	t.Run("created by the last release", func(t *testing.T) { changeReleases(t, released, present, released, present, released) })
	t.Run("created by the present release", func(t *testing.T) { changeReleases(t, present, released, present) })
}

func changeReleases(t *testing.T, first programs, later ...programs) {
	e := newEpisode(t, plan{members: 3, continuous: true, snapshot: true, busy: true}, first)
	defer e.report()
	e.install()
	for _, next := range later {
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
		e.awaitCompleteBackup()
		e.checkBackups()
	}
	if len(e.model.excused) > 0 {
		e.fail(silentLoss, "%v are lost", e.model.excused)
	}
}

// The present programs list, verify and restore what only the last release has written.
func TestUpgradeReadsTheBackup(t *testing.T) {
	if *releasedFlag == "" {
		t.Skip("it needs -drill.released; run make test-upgrade")
	}
	e := newEpisode(t, plan{members: 1, continuous: true, snapshot: true}, preparePrograms(t, *releasedFlag))
	defer e.report()
	e.install()
	e.programs = preparePrograms(t, *programsFlag)
	e.awaitCompleteBackup()
	e.checkBackups()
	if r := e.muster("backup", "verify"); r.code != 0 || !bytes.Contains(r.stdout, []byte("its keys are equal")) {
		e.fail(wrongBackup, "muster backup verify: %s", r.text)
	}
	if r := e.command("restore"); r.code != 0 || !e.repair() || len(e.model.excused) > 0 {
		e.fail(wrongBackup, "muster restore: %s", r.text)
	}
}

func (e *episode) awaitCompleteBackup() {
	required := e.model.required()
	complete := func(s source) bool { return len(required.without(s.writes)) == 0 }
	if !within(patience, func() bool { return slices.ContainsFunc(e.backupSources(), complete) }) {
		e.fail(wrongBackup, "no backup has every write")
	}
}

// The leader is upgraded last, so its successor has the present release.
func TestUpgradeKeepsSessions(t *testing.T) {
	if *releasedFlag == "" {
		t.Skip("it needs -drill.released; run make test-upgrade")
	}
	present := preparePrograms(t, *programsFlag)
	e := newEpisode(t, plan{members: 3, busy: true}, preparePrograms(t, *releasedFlag))
	defer e.report()
	e.install()
	secure, err := e.machines[0].endpoint().tls()
	e.must(err)
	config := clientv3.Config{TLS: secure}
	for _, m := range e.machines {
		config.Endpoints = append(config.Endpoints, "https://"+m.endpoint().address)
	}
	held := sessions.Start(t, config)
	e.programs = present
	if r := e.command("apply"); r.code != 0 {
		e.fail(noWayOut, "apply fails")
	}
	if err := held.Check(); err != nil {
		e.fail(notServing, "%v", err)
	}
}
