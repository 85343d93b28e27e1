package diagnosis

import (
	"strings"
	"testing"
)

func TestInitialCorruptionCheckBlamesNoHealthyMember(t *testing.T) {
	refused := func(name string, peers ...string) accident {
		return on(name, func(h *machine) {
			h.Running, h.Stop = false, ""
			hasNoProcess(h)
			h.log.Run = Run{End: "ended with exit code 1", Quote: Quote{Line: "found data inconsistency with peers"}}
			for _, peer := range peers {
				h.log.Run.DiffersFrom = append(h.log.Run.DiffersFrom, strings.Replace(h.PeerURL, "//"+name, "//"+peer, 1))
			}
		})
	}
	hash := func(name, hash string) accident { return on(name, func(h *machine) { hashes(hash)(h) }) }
	alone := on("c", waits)
	stopped := on("c", func(h *machine) {
		h.Started, h.Running, h.Stop = false, false, ""
		hasNoProcess(h)
	})
	for name, c := range map[string]struct {
		accidents   []accident
		where, next string
	}{
		"both healthy members have restarted": {[]accident{refused("a", "c"), refused("b", "c"), alone}, "c", "muster exec c -- stop"},
		"one has restarted":                   {[]accident{refused("a", "c"), hash("b", "1"), hash("c", "2")}, "c", "muster exec c -- stop"},
		"the corrupt member is stopped":       {[]accident{refused("a", "c"), refused("b", "c"), stopped}, "c", "muster status"},
		"the corrupt member has restarted":    {[]accident{refused("c", "a", "b")}, "c", "muster replace c"},
		"all three differ": {
			[]accident{refused("a", "b", "c"), hash("b", "1"), hash("c", "2")}, Cluster, "muster recover --from a",
		},
	} {
		var accidents []accident
		for _, host := range []string{"a", "b", "c"} {
			accidents = append(accidents, on(host, func(h *machine) { h.Stop = "stop" }))
		}
		found := Of(after(3, append(accidents, c.accidents...)...))
		f, _ := found.First()
		if f.Code != DataDiffers || f.Where != c.where || f.Next.String() != c.next || len(found.With(MemberFailing)) > 0 {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
