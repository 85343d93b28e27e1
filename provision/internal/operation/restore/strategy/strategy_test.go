package strategy

import (
	"fmt"
	"strings"
	"testing"

	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/phase"
)

// situation has the hosts a and b. An interrupted run has restored the snapshot "saved" as "raised".
type situation struct {
	Request
	a, b phase.Host
}

func changes() map[string]func(*situation) {
	record := actual.Restoring{Snapshot: "raised", Saved: "saved", Bump: 5, ID: "first", Prepared: true, Aside: "aside", Back: "aside"}
	both := func(change func(*phase.Host)) func(*situation) {
		return func(s *situation) { change(&s.a); change(&s.b) }
	}
	return map[string]func(*situation){
		"recover":   func(s *situation) { s.Purpose = Recovers },
		"adopt":     func(s *situation) { s.Purpose, s.Raised, s.Settled = Adopts, "raised", true },
		"salvaged":  func(s *situation) { s.Salvaged = true },
		"etcd":      func(s *situation) { s.CanBuild = false },
		"no-file":   func(s *situation) { s.Lost, s.Saved = true, "" },
		"other":     func(s *situation) { s.Saved = "other" },
		"its-copy":  func(s *situation) { s.Saved = "raised" },
		"same-bump": func(s *situation) { s.Settled, s.Bump, s.Raised = true, 5, "raised" },
		"new-bump":  func(s *situation) { s.Settled, s.Bump, s.Raised = true, 6, "higher" },
		"rewritten": func(s *situation) { s.Raised = "by another release" },
		"damaged":   func(s *situation) { s.Damage = Repairable },
		"destroyed": func(s *situation) { s.Damage = Total },

		"switching": func(s *situation) { s.a.Restoring, s.b.Restoring = record, record; s.a.Restoring.Moved = true },
		"switched": both(func(h *phase.Host) {
			h.Restoring, h.MemberFile = record, `{"cluster":"new","snapshot":"s","founded":true}`
			h.Restoring.Moved = true
		}),
		"b-lost":     func(s *situation) { s.b = phase.Host{} },
		"a-emptied":  func(s *situation) { s.a.Data = actual.DataEmpty },
		"unprepared": both(func(h *phase.Host) { h.Restoring.Prepared = false }),
		"aborting":   both(func(h *phase.Host) { h.Restoring.Aborting = true }),
		"adopting":   both(func(h *phase.Host) { h.Restoring.Adopts = true }),
	}
}

func describe(c Course) string {
	words := []string{[]string{"begin", fmt.Sprint("settle+", c.Bump), "resume", "finish", "repair", "no-snapshot"}[c.Kind]}
	if c.Kind == Settle || c.Kind >= Repair { // no step follows
		return words[0]
	}
	add := func(word string, holds bool) {
		if holds {
			words = append(words, word)
		}
	}
	add("builds", c.Builds)
	add("id="+c.Record.ID, c.Record.ID != "")
	add([]string{"saves", "keeps-source", "as-recorded"}[c.Saving], !c.Sealed)
	add("sealed", c.Sealed)
	add("warns", c.LosesWrites)
	add("users", c.ChecksUsers)
	add("with-the-paths-of-one-host", c.Record.Aside+c.Record.Back != "" || c.Record.Moved)
	for _, name := range []string{"a", "b"} {
		add(name+":data", c.Hosts[name].Data)
		add(name+":file", !c.Hosts[name].Data && c.Hosts[name].Snapshot)
	}
	return strings.Join(words, " ")
}

func TestDecide(t *testing.T) {
	const fresh = "begin builds saves warns users a:data b:data"
	for story, want := range map[string]string{
		"":        fresh,
		"etcd":    "begin saves warns users a:data b:data",
		"recover": "begin builds keeps-source users a:data b:data",
		"no-file": "no-snapshot",

		"switching":                           "settle+5",
		"switching its-copy":                  "settle+0",
		"switching same-bump":                 "resume builds id=first as-recorded users b:data",
		"switching same-bump recover":         "resume builds id=first as-recorded users b:data",
		"switching same-bump unprepared":      "resume id=first as-recorded users a:file b:data",
		"switching same-bump unprepared etcd": "resume id=first as-recorded users a:file b:data",
		"switching same-bump etcd":            "begin saves warns users a:data b:data",
		"switching same-bump rewritten":       fresh,
		"switching same-bump aborting":        fresh,
		"switching same-bump b-lost":          fresh,
		"switching new-bump":                  fresh,
		"switching other":                     fresh,
		"switching recover salvaged":          "begin builds keeps-source users a:data b:data",
		"switching no-file":                   "no-snapshot",

		"switched":                   "finish builds id=first as-recorded",
		"switched no-file":           "finish builds id=first as-recorded",
		"switched b-lost":            "finish builds id=first as-recorded",
		"switched damaged":           "repair",
		"switched destroyed":         fresh,
		"switched destroyed no-file": "no-snapshot",
		"switched other":             fresh,

		"adopt":                              "begin builds id=saved sealed a:data b:data",
		"adopt etcd":                         "begin sealed a:data b:data",
		"adopt switching adopting":           "begin builds id=saved sealed b:data",
		"adopt switching adopting a-emptied": "begin builds id=saved sealed a:data b:data",
	} {
		s := situation{Request: Request{Saved: "saved", CanBuild: true}}
		s.a.Data, s.b.Data = actual.DataFilled, actual.DataFilled
		for _, word := range strings.Fields(story) {
			changes()[word](&s)
		}
		c := Decide(s.Request, phase.Of([]phase.Host{s.a, s.b}), map[string]actual.Facts{"a": s.a.Facts, "b": s.b.Facts})
		if got := describe(c); got != want {
			t.Errorf("%s:\n got %s\nwant %s", story, got, want)
		}
	}
}
