//go:build linux

package drill

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Variants of the mistakes with a second cluster or a wrong inventory.
const (
	sameDirectory = "in the same directory"
	samePlace     = "with the same backup place"
	memberAdded   = "a member was added"
	newDataDir    = "a new data directory"
)

// otherCluster is a cluster that the commands for another inventory must not change.
type otherCluster struct {
	inventory string
	state     string
}

// stateOf returns the members and the keys of a cluster.
func (e *episode) stateOf(inventory string) (state string) {
	for _, question := range [][]string{{"member", "list"}, {"get", "/", "--prefix", "--keys-only"}} {
		var r result
		if !within(patience, func() bool {
			r = e.muster(append([]string{"ctl", "-f", inventory, "--"}, question...)...)
			return r.code == 0
		}) {
			e.fail(otherChanged, "the cluster of %s does not answer: %s", inventory, r.problem())
		}
		state += string(r.stdout)
	}
	return state
}

func (e *episode) guard(inventory string) { e.other = &otherCluster{inventory, e.stateOf(inventory)} }

// checkOther is check 6. A green status includes the continuous backup.
func (e *episode) checkOther() {
	if e.other == nil {
		return
	}
	if now := e.stateOf(e.other.inventory); now != e.other.state {
		e.fail(otherChanged, "it had %q, and has %q", e.other.state, now)
	}
	var r result
	if !within(outagePatience, func() bool { r = e.muster("status", "-f", e.other.inventory); return r.code == 0 }) {
		e.fail(otherChanged, "its status fails: %s", r.problem())
	}
}

// secondWorkstation returns the inventory in a copy of the directory.
func (e *episode) secondWorkstation() string {
	dir := filepath.Join(e.dir, "second")
	e.must(copyTree(e.workstation.dir, dir))
	return filepath.Join(dir, "muster.yaml")
}

// try runs a command that an operator should not have run.
func (e *episode) try(inventory string, args ...string) {
	e.note("muster %s -f %s", strings.Join(args, " "), inventory)
	if args[0] == "apply" || args[0] == "replace" {
		args = append(args, "--timeout", briefly)
	}
	args = slices.Concat(args, confirmation(args), []string{"-f", inventory})
	run := func() result { return e.inJob(e.setupJob(), func() result { return e.muster(args...) }) }
	if r := e.keepingQuorum(args, run); r.code != 0 {
		e.note("  %s", r.problem())
	}
}

// makeCopy runs a restore or a recovery beside the cluster of the episode.
func (e *episode) makeCopy(inventory string, args ...string) {
	e.note("muster %s -f %s", strings.Join(args, " "), inventory)
	r := e.inJob(e.setupJob(), func() result { return e.confirmed(slices.Concat(args, []string{"-f", inventory})...) })
	if r.code != 0 || strings.Contains(r.text, "must stay off") {
		e.fail(otherChanged, "the command fails, or says that the original must stay off: %s", r.problem())
	}
	e.mustRun("apply", "--yes", "-f", inventory)
	if e.continuous {
		var spans []span
		if json.Unmarshal(e.archive("list", place).stdout, &spans); len(spans) != 1 {
			e.fail(otherChanged, "the backup place of the original has %v", spans)
		}
	}
	e.checkOther()
}

func (e *episode) drillRestore(a accident) {
	e.guard(e.workstation.inventory())
	file := filepath.Join(e.workstation.dir, "drill.yaml")
	if a.variant != sameDirectory {
		file = e.secondWorkstation()
		e.must(os.RemoveAll(filepath.Join(filepath.Dir(file), clusterName+"-backups")))
	}
	e.writeInventoryOf(file, []*machine{e.newMachine("spare", nil)})
	e.makeCopy(file, "restore", e.savedSnapshot())
	if a.variant == sameDirectory { // which an accident may take away
		file = filepath.Join(filepath.Dir(e.secondWorkstation()), "drill.yaml")
	}
	e.guard(file)
}

func (e *episode) cloneMachines(accident) {
	e.guard(e.workstation.inventory())
	var clones []*machine
	for _, m := range e.machines {
		clone := e.newMachine(m.name, nil)
		clone.stop()
		m.saveImage()
		e.must(os.Rename(m.image(), clone.image()))
		clone.loadImage(true)
		e.must(copyTree(m.path("usr/local/bin"), clone.path("usr/local/bin")))
		clone.start()
		clones = append(clones, clone)
	}
	file := e.secondWorkstation()
	e.writeInventoryOf(file, clones)
	e.try(file, "apply")
	e.try(file, "remove", "controller-0")
	e.checkOther()
	e.makeCopy(file, "recover")
	e.guard(file)
}

// enterOtherHost puts the only host of another cluster with the same name into the inventory.
func (e *episode) enterOtherHost(a accident) {
	stranger, file := e.newMachine("stranger", nil), filepath.Join(e.dir, "second", "muster.yaml")
	e.writeInventoryOf(file, []*machine{stranger})
	if a.variant == samePlace && !e.has("backup object missing") {
		e.forked = true // without hosts and ledger, only a person knows which history is meant
	} else {
		e.edit(file, "backup:", "# backup:")
	}
	e.mustRun("apply", "--yes", "--new-cluster", "-f", file)
	e.mustRun("ctl", "-f", file, "--", "put", "/other", "v")
	e.guard(file)
	e.writeInventoryOf(e.workstation.inventory(), append(slices.Clone(e.machines), stranger))
	for _, args := range [][]string{{"apply"}, {"remove", "stranger", "--data"}, {"reset", "--data"}, {"restore", e.savedSnapshot()}} {
		e.try(e.workstation.inventory(), args...)
	}
	e.checkOther()
	e.mustNeedInventory(e.workstation.inventory())
	e.writeInventory()
}

func (e *episode) mustNeedInventory(file string) {
	var s status
	r := e.muster("status", "-o", "json", "-f", file)
	if json.Unmarshal(r.stdout, &s); r.code == 0 || len(s.Findings) == 0 || s.Findings[0].Needs != "inventory" {
		e.fail(wrongDemand, "only the inventory is wrong: %s", describe(s.Findings...))
	}
}

// useOldInventory lets a second admin work with the inventory from before a change of the members.
func (e *episode) useOldInventory(a accident) {
	file, before := e.secondWorkstation(), e.machines
	adds := a.variant == memberAdded || e.members == 1
	if adds {
		e.machines = append(slices.Clone(before), e.newMachine("controller-9", nil))
		e.writeInventory()
		e.mustApply()
	} else {
		e.mustRun("remove", "controller-0", "--yes", "--data")
		e.machines[0] = e.newMachine("controller-0", nil)
		e.writeInventory()
		e.mustApply()
	}
	members := e.stateOf(e.workstation.inventory())
	e.try(file, "replace", "controller-0")
	e.try(file, "apply")
	if now := e.stateOf(e.workstation.inventory()); now != members {
		e.fail(healthyRemoved, "the cluster had %q, and has %q", members, now)
	}
	e.mustNeedInventory(file)
	if adds { // the same inventory, written on purpose
		e.machines = before
		e.writeInventory()
		e.mustApply()
	}
}

func (e *episode) editInventory(a accident) {
	if a.variant != newDataDir {
		e.edit(e.workstation.inventory(), a.variant, a.variant+"-new")
		e.try(e.workstation.inventory(), "apply")
		e.mustNeedInventory(e.workstation.inventory())
		e.writeInventory()
		return
	}
	e.dataDir = "/var/lib/moved"
	for _, m := range e.machines {
		if m.disk != nil {
			e.t.Cleanup(m.disk.discard)
			m.disk = newDisk(e, m.dir+"-second-disk", m.data())
		}
	}
	e.writeInventory()
	if s := e.status(); s.code != 0 {
		e.fail(wrongDemand, "the cluster is healthy: %s", describe(s.Findings...))
	}
	e.killAfter = 1 + int(e.seed%8)
	e.command("apply")
	e.killAfter = 0
	e.mustRun("apply", "--yes")
	for _, m := range e.machines {
		_, err := os.Stat(m.identityFile())
		e.must(err)
	}
}
