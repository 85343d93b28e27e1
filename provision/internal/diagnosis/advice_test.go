package diagnosis

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"muster/provision/base/reading"
)

// fault is something that is wrong with one host.
type fault struct {
	name  string
	shows func(*machine)
	// cures are the commands that end it, as "VERB" or "exec SCRIPT". Without any, only a person can.
	cures []string
	// stacked is set if it needs a kubelet.
	stacked bool
}

func faults() []fault {
	both := func(changes ...func(*machine)) func(*machine) {
		return func(h *machine) {
			for _, change := range changes {
				change(h)
			}
		}
	}
	refuses := func(text string) func(*machine) {
		return both(exits("error: "+text), func(h *machine) { h.StartCheck = reading.Value([]string{text}) })
	}
	noKubelet := both(installed(Installation{KubeletStopped: true}), unfit(KubeletStopped))
	noKey := installed(Installation{Obstacles: []string{"peer.key is missing"}})
	installs, replaces := []string{"apply", "replace", "recover"}, []string{"replace own", "recover"}
	return []fault{
		{name: "stopped", shows: stops, cures: append([]string{"exec start"}, installs...)},
		{name: "hangs", shows: both(silent, func(h *machine) { fail(&h.Metrics, TimedOut); h.Restart = "restart" }),
			cures: []string{"exec restart", "recover"}},
		{name: "emptied", shows: empties, cures: replaces},
		{name: "new machine", shows: isNew, cures: replaces},
		{name: "cloned", shows: has(`{"name": "other"}`), cures: replaces},
		{name: "truncated", shows: refuses("open the store in /data/kv: object size mismatch"), cures: replaces},
		{name: "unknown damage", shows: refuses("read /data/kv/7: bad magic"), cures: replaces},
		{name: "damaged etcd", shows: both(exits(),
			func(h *machine) { h.log.Run = Run{End: "ended", Quote: Quote{Line: "wal: crc mismatch"}} }), cures: replaces},
		{name: "down without its key", shows: both(exits("error: no key"), noKey), cures: installs},
		{name: "runs without its key", shows: noKey, cures: installs},
		{name: "wrong certificate", shows: both(silent, noKey, func(h *machine) { h.Untrusted = true }), cures: installs},
		{name: "edited unit", shows: both(refuses("unknown flag"), func(h *machine) { h.settings.Edited = true }), cures: installs},
		{name: "no kubelet", shows: both(exits(), noKubelet), cures: []string{"exec systemctl start kubelet"}, stacked: true},
		{name: "kubeadm reset", shows: both(empties, noKubelet), stacked: true},
		{name: "new node", shows: both(isNew, unfit(KubeletStopped)), stacked: true},
		{name: "file of the operator", shows: refuses("--auth-token: open /srv/key: no such file")},
		{name: "unknown error", shows: exits("error: surprise")},
		{name: "etcd without its record", shows: both(isNew, func(h *machine) { h.HasData = true })},
		{name: "away", shows: vanishes},
		{name: "unmounted", shows: both(empties, func(h *machine) { h.MissingMount = "/data" })},
		{name: "port taken", shows: both(exits("error: bind"), unfit(PortTaken))},
		{name: "stopped and unfit", shows: both(stops, unfit(HostUnfit))},
	}
}

// trouble has the faults of a cluster, by host.
type trouble map[string]fault

func (all trouble) evidence(size int) Evidence {
	o := healthy(size)
	for name, f := range all {
		on(name, f.shows)(&o)
		o.Setup.Stacked = o.Setup.Stacked || f.stacked
	}
	if serving := newCluster(o.evidence()).serving(); len(serving) <= size/2 {
		on(names(serving, ""), waits)(&o)
	}
	return o.evidence()
}

// refusal asks the guard, and has the conditions that the commands check for themselves.
func refusal(f Finding, o Evidence, found Findings) error {
	if f.Needs != "" {
		return nil
	}
	verb, lost := f.Next.Verb, found.Having(LeavesOut)
	var left []string
	for _, h := range o.Hosts {
		_, beyondRepair := lost.About(h.Name)
		if !h.Facts.Is(func(f Facts) bool { return len(f.Unfit) == 0 }) || (beyondRepair && verb == Apply) {
			left = append(left, h.Name)
		}
	}
	own := o.Of(f.Where)
	_, blocked := found.Blocking()
	isLeft := func(name string) bool { return slices.Contains(left, name) }
	switch {
	case verb == Exec:
		return Allow(Operation{Action: Restart, Names: []string{f.Where}}, o)
	case isLeft(f.Where), slices.ContainsFunc(strings.Fields(f.Next.Args), isLeft), verb.Rebuilds() && len(left) > 0:
		return errors.New("a host fails the checks")
	case verb.Rebuilds():
		return Allow(Operation{Action: Salvage}, o)
	case blocked:
		return errors.New("a finding blocks")
	case verb == Replace && VerdictOf("", o, found).Writes != WritesWork:
		return errors.New("no quorum")
	case len(left) > 0:
		return Allow(Operation{Action: LeaveOut, Names: left}, o)
	case verb == Apply && !own.Serves() && !own.Untrusted:
		return Allow(Operation{Action: Reconfigure, Names: []string{f.Where}}, o)
	}
	return nil
}

// follow ends the faults that the fix of a finding ends.
func (all trouble) follow(next Finding) {
	maps.DeleteFunc(all, func(name string, f fault) bool {
		if next.Needs != "" { // a person works on the place that is named
			return next.Where == name || next.Rebuilds
		}
		script, isHere := strings.CutPrefix(next.Next.Args, name+" -- ")
		isNamed := next.Next.Verb == Replace && slices.Contains(strings.Fields(next.Next.Args), name)
		return slices.Contains(f.cures, string(next.Next.Verb)) ||
			(isHere && slices.Contains(f.cures, "exec "+script)) || (isNamed && slices.Contains(f.cures, "replace own"))
	})
}

// repair follows the first fix until nothing is wrong. Each step must end a fault, so the advice has no circle.
func (all trouble) repair(t *testing.T, size int, title string) (neededPerson bool) {
	for len(all) > 0 {
		o, before := all.evidence(size), len(all)
		found := Of(o)
		for _, f := range found {
			if err := refusal(f, o, found); err != nil {
				t.Errorf("%s: %s is refused (%v): %s", title, f.Next, err, summary(found))
			}
		}
		next, isProblem := found.First()
		if !isProblem && len(found) > 0 {
			next = found[0]
		}
		all.follow(next)
		if len(all) == before || next.Needs == EarlierFix {
			t.Errorf("%s: the first step changes nothing: %s", title, summary(found))
			break
		}
		neededPerson = neededPerson || next.Needs != ""
	}
	return neededPerson
}

func TestAdviceForFaultsAndTheirPairs(t *testing.T) {
	for _, first := range faults() {
		trouble{"a": first}.repair(t, 1, first.name+" alone")
		if person := (trouble{"b": first}).repair(t, 3, first.name); person != (first.cures == nil) {
			t.Errorf("%s: needs a person: %t", first.name, person)
		}
		for _, second := range faults() {
			for _, size := range []int{3, 5} {
				title := fmt.Sprintf("%s and %s of %d", first.name, second.name, size)
				person := trouble{"b": first, "c": second}.repair(t, size, title)
				if person && size == 5 && first.cures != nil && second.cures != nil {
					t.Errorf("%s: commands would do", title)
				}
			}
		}
	}
}

func TestTheQuorumComesFirst(t *testing.T) {
	found := Of(trouble{"b": faults()[2], "c": faults()[1]}.evidence(3))
	const want = "c member-failing: exec c -- restart; b member-emptied: replace b (earlier-fix); c not-read: status (inspection) warning"
	if got := summary(found); got != want {
		t.Error(got)
	}
}
