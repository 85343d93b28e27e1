package history

import (
	"sort"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// judgeAnswers compares every answer with the store at its revision.
func (h *History) judgeAnswers(t *truth, v *violations) {
	for _, o := range h.operations {
		if !o.Answered || o.Revision > t.last {
			continue
		}
		switch {
		case o.Writes() && !t.wrote(o):
			v.add("lost write", o.Return, "%v; revision %d is %v", o, o.Revision, t.revisions[o.Revision].events)
		case !t.explains(o, h.compacted):
			v.add("answer", o.Return, "%v; at revision %d the key held %v, before it %v", o, o.Revision, t.at(o.Key, o.Revision), t.at(o.Key, o.Revision-1))
		}
	}
}

// wrote tells whether an acknowledged write is what its revision has.
func (t *truth) wrote(o *Operation) bool {
	now := t.at(o.Key, o.Revision)
	switch o.Kind {
	case Put:
		return now.Value == o.Value && now.Mod == o.Revision && now.LeaseID == o.LeaseID
	case Delete:
		return now == Version{} && t.writes(o.Key, o.Revision) == 1
	case Swap:
		other := t.at(o.Other, o.Revision)
		return now.Value == o.Value && other.Value == o.Value && now.Mod == o.Revision && other.Mod == o.Revision
	case Get:
	}
	return true
}

// explains tells whether the store at the answer's revision gives that answer.
func (t *truth) explains(o *Operation, compacted int64) bool {
	now, before := t.at(o.Key, o.Revision), t.at(o.Key, o.Revision-1)
	switch o.Kind {
	case Get:
		if o.AtRevision != 0 {
			now = t.at(o.Key, o.AtRevision)
		}
		return o.Read == now
	case Put:
		return o.Read == before || o.Read == Version{} && o.Revision <= compacted
	case Delete:
		if !o.Done {
			return now == Version{}
		}
		return o.Read == before
	default:
		if !o.Done {
			return now.Mod != o.Expect && o.Read == now && o.OtherRead == t.at(o.Other, o.Revision)
		}
		return before.Mod == o.Expect
	}
}

// judgeOrder checks that no answer is from a time before the request: its
// revision is not below that of anything answered before it was sent, and above
// for a write.
func (h *History) judgeOrder(v *violations) {
	var answered []*Operation
	for _, o := range h.operations {
		if o.Answered && o.AtRevision == 0 {
			answered = append(answered, o)
		}
	}
	sent := append([]*Operation{}, answered...)
	sort.Slice(sent, func(i, j int) bool { return sent[i].Call < sent[j].Call })
	sort.Slice(answered, func(i, j int) bool { return answered[i].Return < answered[j].Return })
	var newest *Operation
	next := 0
	for _, o := range sent {
		for ; next < len(answered) && answered[next].Return < o.Call; next++ {
			if newest == nil || answered[next].Revision > newest.Revision {
				newest = answered[next]
			}
		}
		if newest == nil || o.Serializable {
			continue
		}
		if o.Revision < newest.Revision || o.Writes() && o.Revision == newest.Revision {
			check := "stale read"
			if o.Writes() {
				check = "revision order"
			}
			v.add(check, o.Return, "%v; an earlier response already had revision %d: %v", o, newest.Revision, newest)
		}
	}
}

// judgeOrigins checks that every event comes from a request, and from one only.
func (h *History) judgeOrigins(t *truth, v *violations) {
	values := map[string]*Operation{}
	deleted := map[string]bool{}
	for _, o := range h.operations {
		if o.Kind == Put || o.Kind == Swap {
			values[o.Value] = o
		}
		if o.Kind == Delete {
			deleted[o.Key] = true
		}
	}
	used := map[string]int64{}
	for number := t.first + 1; number <= t.last; number++ {
		for _, event := range t.revisions[number].events {
			key, value := string(event.GetKv().GetKey()), string(event.GetKv().GetValue())
			if !strings.HasPrefix(key, h.Prefix) {
				continue // an earlier episode is cleared away, or a late request of it is applied
			}
			if event.GetType() == mvccpb.DELETE {
				if before := t.at(key, number-1); !deleted[key] && before.LeaseID == 0 {
					v.add("unasked write", t.revisions[number].at, "revision %d deletes %s, which no client requested", number, key)
				}
				continue
			}
			if o, ok := values[value]; !ok || o.Key != key && o.Other != key {
				v.add("unasked write", t.revisions[number].at, "revision %d puts %s = %s, which no client requested", number, key, value)
			}
			if at, twice := used[value]; twice && at != number {
				v.add("applied twice", t.revisions[number].at, "%s = %s was put at revision %d and again at revision %d", key, value, at, number)
			}
			used[value] = number
		}
	}
}

// LongestGap is the longest time without an acknowledged write, and Unavailable
// the sum of all such times that are longer than threshold.
func (h *History) LongestGap(threshold time.Duration) (longest, unavailable time.Duration) {
	var acknowledged []time.Duration
	end := time.Duration(0)
	for _, o := range h.operations {
		end = max(end, o.Return)
		if o.Answered && o.Writes() {
			acknowledged = append(acknowledged, o.Return)
		}
	}
	acknowledged = append(acknowledged, 0, end)
	sort.Slice(acknowledged, func(i, j int) bool { return acknowledged[i] < acknowledged[j] })
	for i := 1; i < len(acknowledged); i++ {
		gap := acknowledged[i] - acknowledged[i-1]
		longest = max(longest, gap)
		if gap > threshold {
			unavailable += gap
		}
	}
	return longest, unavailable
}
