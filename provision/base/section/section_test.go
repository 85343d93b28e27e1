package section

import (
	"fmt"
	"strings"
	"testing"
)

func TestAnswersAndFailures(t *testing.T) {
	const tool = `tool() { echo out; [ -z "${2-}" ] || printf '%b\n' "$2" >&2; return "$1"; }` + "\n"
	for script, want := range map[string]string{
		`must tool 0 'a warning'`:                               "",
		`must tool 1`:                                           "tool exited with status 1",
		`must tool 1 'no \033[1mbus'`:                           "tool exited with status 1: no  [1mbus",
		`x=$(must tool 1 bus)`:                                  "tool exited with status 1: bus",
		`must tool 1 bus | while read -r _; do :; done`:         "tool exited with status 1: bus",
		`must tool 1 first; must tool 2 second`:                 "tool exited with status 1: first",
		`trap '' PIPE; must yes | must head -n 1`:               "",
		`must yes | must head -n 1`:                             "",
		`answers 3,4 tool 4`:                                    "",
		`answers 3,4 tool 1`:                                    "tool exited with status 1",
		`answers 1 tool 1 'bad option'`:                         "tool exited with status 1: bad option",
		`answers 1 tool 1 'ERROR: ld.so: object'`:               "",
		`must tool 0 'a warning'; search x /dev/null`:           "",
		`grep() { tool 1 'a warning of its input'; }; search x`: "",
		`grep() { tool 1 'grep: broken'; }; search x`:           "grep exited with status 1: grep: broken",
		`if_exists cat /missing /dev/null/x`:                    "",
		`if_exists cat /missing | search x`:                     "",
		`if_exists cat /missing /`:                              "cat exited with status 1: cat: /: Is a directory",
		`if_exists tool 1`:                                      "tool exited with status 1",
		`if_exists tool 127 'No such file or directory'`:        "tool exited with status 127: No such file or directory",
	} {
		all, err := RunLocally(t.Context(), tool, "section before; section it 'a b'; "+script+"; section after; must tool 0")
		if err != nil || len(all) != 3 || all[0].Err != nil || all[2].Err != nil || all[2].Text() != "out" || all[1].Subject != "a b" {
			t.Fatalf("%s: %+v, %v", script, all, err)
		}
		if got := strings.TrimPrefix(fmt.Sprint(all.Err()), "<nil>"); got != want {
			t.Errorf("%s: %q, want %q", script, got, want)
		}
	}
}

func TestOutputIsExact(t *testing.T) {
	all, err := RunLocally(t.Context(), "", `section a; printf 'x\0\n\nb \n'; section b; printf y; section c`)
	if err != nil || len(all) != 3 || all[0].Output != "x\x00\n\nb \n" || all.Get("b").Output != "y" || !all.Has("c") || all.Has("d") {
		t.Errorf("%+v, %v", all, err)
	}
}

func TestAFailureBeforeTheFirstSectionIsKept(t *testing.T) {
	if all, err := RunLocally(t.Context(), "", `must false; section a`); err != nil || all.Err() == nil || all.Get("a").Err != nil {
		t.Errorf("%+v, %v", all, err)
	}
}

func TestAScriptThatEndsEarlyShowsNoOutput(t *testing.T) {
	_, err := RunLocally(t.Context(), "", `section a; echo sesame; if_exists cat /missing; echo broken >&2; must false || exit 3`)
	if want := "sh: exit status 3: broken"; fmt.Sprint(err) != want {
		t.Errorf("%v, want %s", err, want)
	}
}
