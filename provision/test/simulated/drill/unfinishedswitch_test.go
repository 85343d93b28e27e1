//go:build linux

package drill

import (
	"regexp"
	"strings"
)

// changeServer is an apply that gives the members the other server.
func changeServer(toEtcd bool) func(*episode) []string {
	return func(e *episode) []string {
		e.etcd = !toEtcd
		e.install()
		e.etcd, e.changesServer = toEtcd, true
		e.writeInventory()
		return []string{"apply", "--yes-outage", clusterName}
	}
}

func resetWith(etcd bool) func(*episode) []string {
	return func(e *episode) []string {
		e.etcd = etcd
		e.install()
		return []string{"reset", "--data"}
	}
}

const recordFile = "/etc/muster/cluster.json"

var resetWayBack = regexp.MustCompile(`\S*/before-reset/[\w.-]+\.db`)

// repeat runs a killed command again while the client writes. It must end well, and lose nothing.
func (e *episode) repeat(args []string) {
	stop := e.client.keepWriting()
	defer stop()
	e.note("the operator repeats the command")
	r := e.confirmed(args...)
	if r.code != 0 {
		e.fail(adviceRefused, "%s", r.problem())
	}
	if args[0] == "apply" {
		e.changesServer = false
		return
	}
	if !strings.Contains(r.text, "removed "+recordFile) { // the first run had deleted all that remembers the snapshot
		r = e.muster("backup", "list", "-o", "wide")
	}
	back := resetWayBack.FindString(r.text)
	if back == "" {
		e.fail(lastCopy, "the reset has deleted the data, and nothing names a way back: %s", r.text)
	}
	e.mustRun("restore", back)
}
