//go:build linux

package drill

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	hintLine  = regexp.MustCompile(`(?m)^ *hint: .*$`)
	addedFlag = regexp.MustCompile(`(?:the same command with|hint: pass) (--at \S+|--new-[a-z-]+)`)
	// repairCommand matches the commands that change something, with their hosts, files and flags.
	repairCommand = regexp.MustCompile(`muster ((?:apply|replace|restore|recover|heal|certs (?:renew|recover|rotate-ca)|ctl -- alarm disarm)` +
		`(?: (?:--[a-z-]+|controller-\d|[0-9a-f]{8,}(?:\.\w+)*|\S+\.db|FILE|HOST|ID\b))*)`)
)

func hints(output string) string { return strings.Join(hintLine.FindAllString(output, -1), "\n") }

// commandIn returns the arguments of the first complete command in a text; nil if there is none.
func commandIn(text string, file []string) []string {
	for _, match := range repairCommand.FindAllStringSubmatch(text, -1) {
		args := strings.Fields(match[1])
		if i := slices.Index(args, "FILE"); i >= 0 {
			args = slices.Replace(args, i, i+1, file...)
		}
		if !slices.Contains(args, "HOST") && !slices.Contains(args, "ID") {
			return args
		}
	}
	return nil
}

// suggestion is commandIn with the best backup for FILE.
func (e *episode) suggestion(text string) []string {
	snapshots := e.workstation.snapshots()
	if e.continuous || len(snapshots) == 0 {
		return commandIn(text, nil)
	}
	return commandIn(text, snapshots[len(snapshots)-1:])
}

// chooseHistory answers a hint that offers several histories of the continuous backup. The operator
// knows which one has the data. Without a second history the question is a failure.
func (e *episode) chooseHistory(hint string) (history string) {
	if !e.forked || strings.Count(hint, "--history ") < 2 {
		return ""
	}
	most := -1
	for _, s := range e.backupSources() {
		if kept := len(s.writes.within(e.model.required())); strings.Contains(hint, "--history "+s.name+" ") && kept >= most {
			history, most = s.name, kept
		}
	}
	return history
}

func TestNamedFlags(t *testing.T) {
	for hint, want := range map[string]string{
		"run it on a terminal, or pass --yes":                                      "--yes",
		"run it on a terminal, or pass --yes; muster plan shows the changes":       "--yes",
		"pass --copy; to accept the loss, pass --yes-lose-writes a":                "--yes-lose-writes a",
		"to accept them all, pass --yes-lose-writes a --accept-risk only-copy,b-c": "--yes-lose-writes a --accept-risk only-copy,b-c",
		"pass --new-ca": "",
	} {
		if got := strings.Join(namedFlags(result{code: 1, text: "error: no\nhint: " + hint + "\n"}), " "); got != want {
			t.Errorf("%q: got %q, want %q", hint, got, want)
		}
	}
}

func TestCommandIn(t *testing.T) {
	for text, want := range map[string]string{
		"restore the directory, or run muster replace controller-1 to create the member": "replace controller-1",
		"run muster logs controller-0, then muster certs renew --all":                    "certs renew --all",
		"run muster replace HOST for a lost member, or muster restore FILE":              "restore s.db",
		"run muster restore --history 00c0ffee00c0ffee again":                            "restore --history 00c0ffee00c0ffee",
		"start the members (see muster status)":                                          "",
	} {
		if got := strings.Join(commandIn(text, []string{"s.db"}), " "); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
