package history

import (
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// GroupSize is how many keys a group has. Their names are those of the group, a
// slash and a digit. Keys of other names are written once and never read.
const GroupSize = 4

// checkTimeout bounds porcupine; revisions leave it little to search.
const checkTimeout = 30 * time.Second

// step is an operation as porcupine sees it. Its revision tells where among the
// writes to its group it belongs. Without that porcupine would try hundreds of
// reads beside a write in every order.
type step struct {
	*Operation
	writes int // to the group that come before it
	reads  int // of the group between the write before this one and this one
}

// group is the state that porcupine follows: the keys of one group, the writes
// so far, and the reads since the last one.
type group struct {
	keys          [GroupSize]Version
	writes, reads int
}

// groupModel is the keys of one group as registers with revisions, compare and
// swap, and leases that expire.
var groupModel = porcupine.Model{
	Init:  func() any { return group{} },
	Equal: func(a, b any) bool { return a.(group) == b.(group) },
	Step: func(state, input, _ any) (bool, any) {
		return state.(group).step(input.(step))
	},
	DescribeOperation: func(input, _ any) string { return input.(step).String() },
}

func indexOf(key string) int { return int(key[len(key)-1] - '0') }

func (g group) step(o step) (bool, any) {
	key := indexOf(o.Key)
	if o.writes != g.writes || o.Writes() && o.reads != g.reads {
		return false, g
	}
	if o.Writes() {
		g.writes++
		g.reads = 0
	} else {
		g.reads++
	}
	switch o.Kind {
	case Get:
		return o.Read == g.keys[key], g
	case Put:
		g.put(key, o.Operation)
	case Delete:
		if (g.keys[key] != Version{}) != o.Done {
			return false, g
		}
		g.keys[key] = Version{}
	case Swap:
		other := indexOf(o.Other)
		if (g.keys[key].Mod == o.Expect) != o.Done {
			return false, g
		}
		if !o.Done {
			return o.Read == g.keys[key] && o.OtherRead == g.keys[other], g
		}
		g.put(key, o.Operation)
		g.put(other, o.Operation)
	}
	return true, g
}

func (g *group) put(key int, o *Operation) {
	created := g.keys[key].Create
	if created == 0 {
		created = o.Revision
	}
	g.keys[key] = Version{Value: o.Value, Create: created, Mod: o.Revision, Version: g.keys[key].Version + 1, LeaseID: o.LeaseID}
}

// judgeLinearizable has porcupine look for an order of the operations of each
// group that explains all answers.
func (h *History) judgeLinearizable(t *truth, v *violations) {
	groups, writes, reads := map[string][]porcupine.Operation{}, t.groupWrites(), map[string]map[int]int{}
	for _, o := range append(h.settled(t), h.unclaimedDeletes(t)...) {
		name, _, _ := strings.Cut(o.Key, "/")
		before, _ := slices.BinarySearch(writes[name], o.Revision)
		if !o.Writes() {
			before, _ = slices.BinarySearch(writes[name], o.Revision+1)
			if reads[name] == nil {
				reads[name] = map[int]int{}
			}
			reads[name][before]++
		}
		groups[name] = append(groups[name], porcupine.Operation{
			ClientId: o.Client, Input: step{Operation: o, writes: before}, Call: int64(o.Call), Return: int64(o.Return),
		})
	}
	for name, operations := range groups {
		for i := range operations {
			s := operations[i].Input.(step)
			s.reads = reads[name][s.writes]
			operations[i].Input = s
		}
	}
	for name, operations := range groups {
		if len(v.order) > 0 {
			return // one is enough, and takes long
		}
		switch porcupine.CheckOperationsTimeout(groupModel, operations, checkTimeout) {
		case porcupine.Illegal:
			v.add("linearizability", 0, "no order of the %d operations on the keys %s/0 to %s/%d is consistent with all responses", len(operations), name, name, GroupSize-1)
		case porcupine.Unknown:
			v.add("linearizability", 0, "porcupine did not finish within %v: %d operations on the keys of %s", checkTimeout, len(operations), name)
		case porcupine.Ok:
		}
	}
}

// groupWrites are the revisions that have written to each group, ascending.
func (t *truth) groupWrites() map[string][]int64 {
	writes := map[string][]int64{}
	for key, versions := range t.keys {
		name, _, _ := strings.Cut(key, "/")
		for _, version := range versions {
			writes[name] = append(writes[name], version.revision)
		}
	}
	for name, revisions := range writes {
		slices.Sort(revisions)
		writes[name] = slices.Compact(revisions)
	}
	return writes
}

// settled are the operations on keys of groups whose outcome is known, be it
// from the events: then they ended when the first watcher was told.
func (h *History) settled(t *truth) []*Operation {
	revisions := map[string]int64{}
	for number, revision := range t.revisions {
		for _, event := range revision.events {
			if event.GetType() == mvccpb.PUT {
				revisions[string(event.GetKv().GetValue())] = number
			}
		}
	}
	var known []*Operation
	for _, o := range h.operations {
		switch {
		case !strings.Contains(o.Key, "/") || o.Serializable || o.AtRevision != 0 || o.Revision > t.last:
		case o.Answered:
			known = append(known, o)
		case o.Kind == Put || o.Kind == Swap:
			if number, ok := revisions[o.Value]; ok && number <= t.last {
				found := *o
				found.Answered, found.Done = true, true
				found.Revision, found.Return = number, max(o.Call, t.revisions[number].at)
				known = append(known, &found)
			}
		}
	}
	return known
}

// unclaimedDeletes are the deletes that no answer tells of: requests with an
// unknown outcome, and leases that have ended.
func (h *History) unclaimedDeletes(t *truth) []*Operation {
	type place struct {
		key      string
		revision int64
	}
	claimed, asked := map[place]bool{}, map[string]time.Duration{}
	for _, o := range h.operations {
		if o.Kind != Delete {
			continue
		}
		if o.Answered {
			claimed[place{o.Key, o.Revision}] = claimed[place{o.Key, o.Revision}] || o.Done
		} else if first, ok := asked[o.Key]; !ok || o.Call < first {
			asked[o.Key] = o.Call
		}
	}
	earliest := map[int64]time.Duration{}
	for _, lease := range h.leases {
		earliest[lease.ID] = lease.promised()
	}
	var deletes []*Operation
	for number, revision := range t.revisions {
		for _, event := range revision.events {
			key := string(event.GetKv().GetKey())
			if event.GetType() != mvccpb.DELETE || number > t.last || claimed[place{key, number}] || !strings.Contains(key, "/") {
				continue
			}
			call := asked[key]
			if id := t.at(key, number-1).LeaseID; id != 0 {
				call = earliest[id]
			}
			deletes = append(deletes, &Operation{
				Kind: Delete, Key: key, Member: "the cluster", Answered: true, Done: true, Revision: number,
				Call: min(call, revision.at), Return: revision.at,
			})
		}
	}
	return deletes
}
