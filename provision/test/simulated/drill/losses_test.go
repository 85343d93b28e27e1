//go:build linux

package drill

import (
	"maps"
	"regexp"
	"strconv"
	"testing"
)

// The ways in which commands announce a loss. The capitals are those of warnings, and of the last release.
var (
	lossOfAll = regexp.MustCompile(`(NOT IN THE SNAPSHOT|ALL THIS DATA) WILL BE LOST|` +
		`lost: +(everything that is not in the snapshot|all present data)`)
	lossSince = regexp.MustCompile(`(?s)(?:the snapshot ends at|Restore all of \S+ to) revision (\d+).*` +
		`(?:(?i:since the snapshot|since then) (?:WILL BE|ARE) LOST|lost: +(?:all writes|\d+ revisions?) since the snapshot)`)
	lossOfAbsent = regexp.MustCompile(`ONLY THE LOST MEMBERS HAD ARE LOST|lost: +the writes that only the lost members had`)
	lossBesides  = regexp.MustCompile(`(?:THE COPY ON|lost: +the writes that the copy on) (\S+) (?:LACKS ARE LOST|lacks)`)
	lossOfHost   = regexp.MustCompile(`(controller-\d).*(?:ITS WRITES ARE LOST|has writes that this source lacks|which has another timeline)`)
	survivorLine = regexp.MustCompile(`(?m)^(controller-\d): term `)
)

// announcedIn returns the writes whose loss a text announces, or nil if it announces no loss. onHost
// returns the writes in the data directory of a host.
func (m *model) announcedIn(text string, onHost func(name string) set) (announced set) {
	add := func(writes set) {
		if announced == nil {
			announced = set{}
		}
		maps.Copy(announced, writes)
	}
	if lossOfAll.MatchString(text) {
		add(m.sent())
	}
	if match := lossSince.FindStringSubmatch(text); match != nil {
		revision, _ := strconv.ParseInt(match[1], 10, 64)
		first := m.firstAfter(revision)
		add(m.sent().where(func(id int) bool { return id >= first }))
	}
	if lossOfAbsent.MatchString(text) {
		absent := m.sent()
		for _, match := range survivorLine.FindAllStringSubmatch(text, -1) {
			absent = absent.without(onHost(match[1]))
		}
		add(absent)
	}
	if match := lossBesides.FindStringSubmatch(text); match != nil {
		add(m.sent().without(onHost(match[1])))
	}
	for _, match := range lossOfHost.FindAllStringSubmatch(text, -1) {
		add(onHost(match[1]))
	}
	return announced
}

// firstAfter returns the first write with a higher revision. Revisions that may be used twice have no order.
func (m *model) firstAfter(revision int64) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	first := len(m.writes)
	for at, writes := range m.revisions {
		for id := range writes {
			if at > revision || m.reusable[id] {
				first = min(first, id)
			}
		}
	}
	return first
}

func TestAnnouncedIn(t *testing.T) {
	m := newModel()
	for revision := range int64(6) {
		id, _, _ := m.begin()
		m.seeRevision(10+revision, id)
	}
	hosts := map[string]set{"controller-0": setOf(0, 1), "controller-1": setOf(0, 1, 2)}
	for text, want := range map[string]string{
		"NOTHING IS LOST": "{}",
		"EVERYTHING THAT IS NOT IN THE SNAPSHOT WILL BE LOST":                           "{0-5}",
		"the snapshot ends at revision 13: ALL WRITES SINCE THEN ARE LOST":              "{4-5}",
		"the snapshot ends at revision 12\n3 revisions since the snapshot WILL BE LOST": "{3-5}",
		"WRITES THAT THE COPY ON controller-0 LACKS ARE LOST":                           "{2-5}",
		"controller-1: term 2\nWRITES THAT ONLY THE LOST MEMBERS HAD ARE LOST":          "{3-5}",
		"controller-1: term 2 (another timeline: ITS WRITES ARE LOST)":                  "{0-2}",

		"Restore all of a to revision 12\n  lost:   only what clients write from now on": "{}",
		"Restore all of a to revision 12\n  lost:   3 revisions since the snapshot":      "{3-5}",
		"Restore all of a to revision 13\n  lost:   all writes since the snapshot":       "{4-5}",
		"  lost:   everything that is not in the snapshot":                               "{0-5}",
		"  lost:   all present data: the snapshot is from another cluster":               "{0-5}",
		"  lost:   the writes that the copy on controller-0 lacks":                       "{2-5}",
		"controller-1: term 2\n  lost:   the writes that only the lost members had":      "{3-5}",
		"  lost:   the writes on controller-1, which has another timeline":               "{0-2}",
	} {
		if got := m.announcedIn(text, func(name string) set { return hosts[name] }); got.String() != want {
			t.Errorf("%q announces %v, want %s", text, got, want)
		}
	}
}
