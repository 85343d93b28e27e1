//go:build linux

package drill

import (
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
)

// checkData is check 1: all members have the same data, with every required write.
func (r *repair) checkData() {
	var state set
	var v verdict
	var why string
	// A write without an answer can arrive between two reads.
	if !within(patience/3, func() bool { state, v, why = r.readAll(); return v == "" }) {
		r.fail(v, "%s", why)
	}
	if state[foreign] {
		r.fail(membersDiffer, "the cluster has a value that the client has not written")
	}
	m := r.model
	// A killed restore may have announced the loss of writes that disks have forgotten afterwards.
	if lost := m.announced.without(state).within(m.forgotten); len(lost) > 0 && len(lost.within(r.witnessed))+len(lost.within(r.backedUp)) == 0 {
		m.unnoticed = true
	}
	r.acceptAnnouncedLoss(state)
	missing := m.required().without(state)
	if lost := missing.without(m.forgotten); len(lost) > 0 {
		r.fail(silentLoss, "no command has announced the loss of %v", lost)
	}
	// A majority that was set back looks like one that has never had the later writes. Only
	// something that still knows one of them can show the loss.
	if known := missing.within(r.witnessed); len(known) > 0 {
		r.fail(silentLoss, "%v are lost, although a member or the workstation knew them", known)
	}
	if r.store.isDown() {
		return
	}
	if known := missing.within(r.backedUp); len(known) > 0 {
		r.fail(silentLoss, "%v are lost, although the continuous backup has them", known)
	}
	if len(missing) > 0 {
		r.note("nothing can know that %v are lost", missing)
		maps.Copy(m.excused, missing)
		m.unnoticed = true
	}
	if !m.unnoticed {
		m.endReuse()
	}
	m.forgotten = set{}
	m.seenByWorkstation()
}

func (e *episode) readAll() (first set, _ verdict, why string) {
	for i, m := range e.machines {
		state, err := e.client.read(m.endpoint())
		switch {
		case err != nil:
			return nil, notServing, fmt.Sprintf("read from %s: %v", m.name, err)
		case i == 0:
			first = state
		case !maps.Equal(first, state):
			return nil, membersDiffer, fmt.Sprintf("%s has %v, %s has %v", e.machines[0].name, first, m.name, state)
		}
	}
	return first, "", ""
}

func (r *repair) findWitnesses() {
	r.witnessed, r.backedUp = maps.Clone(r.model.remembered), set{}
	if len(r.model.forgotten) == 0 {
		return
	}
	for _, s := range r.memberSources() {
		maps.Copy(r.witnessed, s.writes)
	}
	if r.continuous && !r.store.incomplete {
		r.backedUp = r.store.writes()
	}
}

// hasNoTrace reports whether the cluster cannot be told from one that has never been installed.
func (e *episode) hasNoTrace() bool {
	installed := slices.ContainsFunc(e.machines, func(m *machine) bool { return exists(m.path("etc/muster")) })
	return len(e.model.acknowledged) > 0 && !installed && !e.continuous && !exists(e.workstation.pki())
}

// acceptAnnouncedLoss excuses the announced writes that a state lacks. It is the second half of
// check 2.
func (e *episode) acceptAnnouncedLoss(state set) {
	m := e.model
	lost := m.announced.without(state)
	if needless := lost.within(m.avoidable); len(needless) > 0 {
		e.fail(needlessLoss, "the suggested command has lost %v", needless)
	}
	for _, s := range m.backups {
		// A busy client goes on writing to the new cluster.
		kept := state.within(m.required()).within(m.beforeLoss)
		if more := lost.within(s.writes); len(more) > 0 && len(kept.without(s.writes)) == 0 {
			e.fail(needlessLoss, "the suggested command has lost %v, which %s has", more, s.name)
		}
	}
	if len(lost) > 0 {
		e.note("%v are lost, as announced", lost)
	}
	maps.Copy(m.excused, lost)
	m.announced, m.avoidable, m.backups = set{}, set{}, nil
}

// source is something that a cluster can be created from.
type source struct {
	name   string
	writes set
}

// memberSources returns the data directories that are intact and within the reach of the operator.
func (e *episode) memberSources() (sources []source) {
	for _, m := range e.machines {
		if m.lost == nil && !m.damaged {
			data := m.storedData()
			sources = append(sources, source{m.name, e.writesIn(filepath.Join(data, "log"), filepath.Join(data, "kv"), filepath.Join(data, "member"))})
		}
	}
	return sources
}

func (e *episode) sources() []source { return slices.Concat(e.memberSources(), e.backupSources()) }

// findLosslessWay records whether some source has every required write, or else what the backups have.
func (e *episode) findLosslessWay() {
	if len(e.model.announced) == 0 { // no earlier command has begun to lose writes
		e.model.avoidable = set{}
	}
	required := e.model.required().without(e.model.announced)
	complete := func(s source) bool { return len(required.without(s.writes)) == 0 }
	e.model.backups, e.model.beforeLoss = nil, e.model.sent()
	if !slices.ContainsFunc(e.memberSources(), complete) {
		backups := e.backupSources()
		if !slices.ContainsFunc(backups, complete) {
			if len(e.model.announced) == 0 {
				e.model.backups = backups
			}
			return
		}
	}
	maps.Copy(e.model.avoidable, required)
}

// writesOn returns the writes in the data directory of a host.
func (e *episode) writesOn(name string) set {
	for _, s := range e.memberSources() {
		if s.name == name {
			return s.writes
		}
	}
	return nil
}

// writesIn returns the writes whose values are in the files of some directories.
func (e *episode) writesIn(dirs ...string) set {
	found, search := set{}, e.model.searcher()
	for _, dir := range dirs {
		filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				content, _ := readWritten(path) // a running member deletes files
				search(content, found)
			}
			return nil
		})
	}
	return found
}

// allCopies returns the acknowledged writes that are on a host, on the workstation or in the store.
func (e *episode) allCopies() set {
	dirs := []string{e.workstation.dir}
	for _, m := range e.machines {
		if m.lost != nil {
			continue
		}
		dirs = append(dirs, m.path("var"))
		if m.disk != nil && !m.disk.mounted {
			dirs = append(dirs, m.storedData())
		}
	}
	found := e.writesIn(dirs...)
	maps.Copy(found, e.store.writes())
	return found.within(e.model.acknowledged)
}

// checkCopies is check 5: every write that had a copy before a command still has one.
func (e *episode) checkCopies(before set) {
	gone := before
	if !within(settleTime, func() bool { gone = gone.without(e.allCopies()); return len(gone) == 0 }) {
		e.fail(lastCopy, "no file has %v any more", gone)
	}
}
