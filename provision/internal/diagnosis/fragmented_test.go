package diagnosis

import (
	"errors"
	"strings"
	"testing"
)

func etcdWith(fileMiB, usedMiB int64) func(*machine) {
	return func(h *machine) {
		etcdFile(0)(h)
		h.answer.View.DBSize, h.answer.View.DBInUse = fileMiB<<20, usedMiB<<20
	}
}

func TestFragmented(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*machine)
		want   string
	}{
		"the leader is last": {etcdWith(199, 99), "b c a"},
		"less than 100 MiB":  {etcdWith(100, 1), ""},
		"exactly half":       {etcdWith(400, 200), ""},
		"use is not told":    {etcdWith(400, 0), ""},
		"musterd":            {func(h *machine) { h.answer.View.DBSize = 1 << 30 }, ""},
	} {
		if got := strings.Join(after(3, on("abc", test.change)).Fragmented(), " "); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestMayDefragment(t *testing.T) {
	for name, test := range map[string]struct {
		seen Evidence
		want Reason
	}{
		"three members":              {after(3), ""},
		"a full quota":               {after(3, alarm("NOSPACE", 0xa)), ""},
		"one member":                 {after(1), QuorumAtRisk},
		"two members":                {after(2), QuorumAtRisk},
		"another one is stopped":     {after(3, on("c", stops)), QuorumAtRisk},
		"another may be in progress": {after(5, on("c", silent)), EvidenceMissing},
		"a host cannot be read":      {after(3, on("c", refusesSSH)), EvidenceMissing},
		"corruption":                 {after(3, alarm("CORRUPT", 0xb)), QuorumAtRisk},
	} {
		var got Reason
		err := Allow(Operation{Action: Defragment, Names: []string{"a"}}, test.seen)
		if refusal, refused := errors.AsType[*Refusal](err); refused {
			got = refusal.Reason
		}
		if got != test.want {
			t.Errorf("%s: got %q (%v), want %q", name, got, err, test.want)
		}
	}
}
