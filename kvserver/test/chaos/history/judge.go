package history

import (
	"sort"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Contents is what one member holds at the last revision.
type Contents struct {
	Member string
	KVs    []*mvccpb.KeyValue
}

// Judge returns every promise that was broken, the plainest first. Last is the
// revision at which the members' contents were read, after the last request.
func (h *History) Judge(last int64, contents []Contents) []Violation {
	v := &violations{}
	h.judgeOrder(v)
	t := h.learn(last, v)
	if t == nil {
		h.judgeLost(last, contents, v)
		return v.list()
	}
	h.judgeAnswers(t, v)
	for _, w := range h.watches {
		w.judge(t, h.compacted, v)
	}
	h.judgeOrigins(t, v)
	h.judgeLeases(t, v)
	for _, member := range contents {
		if err := t.holds(member.KVs, h.Prefix); err != nil {
			v.add("contents", 0, "at revision %d of %s %v", last, member.Member, err)
		}
	}
	if len(v.order) == 0 {
		h.judgeLinearizable(t, v)
	}
	return v.list()
}

// judgeLost looks for acknowledged writes without the help of the watches: keys
// that were written once and never deleted, and revisions that were given back.
func (h *History) judgeLost(last int64, contents []Contents, v *violations) {
	writes := map[string][]*Operation{}
	for _, o := range h.operations {
		if o.Kind != Get {
			writes[o.Key] = append(writes[o.Key], o)
		}
		if o.Answered && o.Revision > last {
			v.add("lost write", o.Return, "%v; later the store was only at revision %d", o, last)
		}
	}
	keys := make([]string, 0, len(writes))
	for key, operations := range writes {
		if o := operations[0]; len(operations) == 1 && o.Kind == Put && o.Answered && o.LeaseID == 0 {
			keys = append(keys, key)
		}
	}
	sort.Strings(keys)
	for _, member := range contents {
		there := map[string]string{}
		for _, kv := range member.KVs {
			there[string(kv.GetKey())] = string(kv.GetValue())
		}
		for _, key := range keys {
			if o := writes[key][0]; there[key] != o.Value {
				v.add("lost write", o.Return, "%v; %s holds %q", o, member.Member, there[key])
			}
		}
	}
}
