package test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"muster/cmd/muster/internal/inventories"
	"muster/kvserver/report"
	"muster/kvserver/test/support/manual"
)

const columns = 80

// TestScreens compares what a terminal shows with testdata/screens.
func TestScreens(t *testing.T) {
	t.Parallel()
	w := newWorkstation(t)
	next := w.stamped(t, "+next")
	w.programs = w.stamped(t, "")
	file := w.hosts(t)
	inventory, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Dir(file)
	if err := os.WriteFile(filepath.Join(dir, inventories.DefaultFile), inventory, 0o600); err != nil {
		t.Fatal(err)
	}
	screen := func(name, from string, args ...string) string {
		t.Helper()
		output := w.onTerminal(t, dir, args)
		start := strings.Index(output, from)
		if start < 0 {
			t.Fatalf("%s lacks %q:\n%s", name, from, output)
		}
		output = progressNotes.ReplaceAllString(ofBusyMachine.ReplaceAllString(output[start:], ""), "$1...\n$2")
		for _, command := range printedCommand.FindAllString(output, -1) {
			mustParse(t, regexp.MustCompile(`[;,]$| (to|shows) $`).ReplaceAllString(command, ""))
		}
		rows := rowsOf(t, output)
		path := filepath.Join("testdata", "screens", name)
		if want, _ := os.ReadFile(path); shapeOf(string(want)) != shapeOf(output) {
			golden(t, path, rows)
		}
		return rows
	}
	if rows := screen("first-plan", "NEW MEMBER", "plan", "--binary-dir", w.programs); strings.Count(rows, "\n") > 25 {
		t.Errorf("the first plan is too long:\n%s", rows)
	}
	screen("first-apply", "NAME  ", "apply", "--binary-dir", w.programs)
	screen("second-apply", "cluster practice is verified", "apply", "--binary-dir", w.programs)
	screen("status", "practice is ", "status")
	screen("nothing-due", "no certificate", "certs", "renew")
	screen("certs-check", "practice: ", "certs", "check")
	screen("refusal", "error: ", "recover", "--binary-dir", w.programs)
	w.onTerminal(t, dir, []string{"backup"})
	screen("backup-list", "saved by", "backup", "list")
	screen("upgrade-plan", "controller-0, ", "plan", "--binary-dir", next)
	w.onTerminal(t, dir, []string{"exec", "controller-1", "--", "systemctl", "stop", "musterd"})
	if rows := screen("status-problem", "practice is ", "status"); !strings.HasSuffix(rows, "\nnext: muster apply\n") {
		t.Errorf("the last line is not the next command:\n%s", rows)
	}
	w.questionScreens(t, dir, screen)
}

var (
	// ofBusyMachine matches what a slow disk or a starved member adds to a screen.
	ofBusyMachine = regexp.MustCompile(`(?m:^controller-\d: warning: .*(slow|fsync).*\n(  .*\n)*)` +
		`|\n(warning|last operation): .*\n(  .*\n)*|\n(since .*\n)+`)
	printedCommand = regexp.MustCompile(`\bmuster (apply|ctl|logs|monitoring|replace|certs renew|status)\b.*?(?:$|[;,\n]| to | shows )`)
	// differs matches what differs between two runs.
	differs = regexp.MustCompile(`\S*/\S*|[0-9a-f]{16}|\(?\b(leader|follower|ok|degraded)\b\)?|\d[\d.:-]*(m?s| +[KM]?i?B)?|\s`)
)

func shapeOf(text string) string {
	return differs.ReplaceAllString(regexp.MustCompile(`(?m)^(.{80})\n(\S)`).ReplaceAllString(text, "$1$2"), "")
}

// rowsOf breaks the lines as a terminal does, and fails if that breaks a word that a row could hold.
func rowsOf(t *testing.T, output string) (rows string) {
	t.Helper()
	for line := range strings.Lines(output) {
		line = strings.TrimSuffix(line, "\n")
		for at := columns; at < len(line); at += columns {
			after, _, _ := strings.Cut(line[at:], " ")
			before := line[strings.LastIndex(line[:at], " ")+1 : at]
			if before != "" && after != "" && len(before+after) <= columns-10 {
				t.Errorf("the word %s%s is broken in %q", before, after, line)
			}
		}
		for ; len(line) > columns; line = line[columns:] {
			rows += strings.TrimRight(line[:columns], " ") + "\n"
		}
		rows += line + "\n"
	}
	return rows
}

// stamped returns a directory of launchers whose musterd claims this release, with a suffix.
func (w *workstation) stamped(t *testing.T, suffix string) string {
	t.Helper()
	dir := t.TempDir()
	for name, stamp := range map[string]string{"musterd": "\n# muster release <" + report.Release() + suffix + ">\n", "musterctl": ""} {
		program, err := os.ReadFile(filepath.Join(w.programs, name))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), append(program, stamp...), 0o700)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// onTerminal runs muster, agrees to its questions, and returns the text that stays on the screen.
func (w *workstation) onTerminal(t *testing.T, dir string, args []string) string {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	defer terminal.Close()
	must(unix.IoctlSetPointerInt(int(terminal.Fd()), unix.TIOCSPTLCK, 0))
	must(unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: columns, Row: 24}))
	number, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPTN)
	must(err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	cmd := w.command(args...)
	cmd.Dir, cmd.Env = dir, append(cmd.Env, "TERM=xterm", "TZ=UTC")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, tty, tty
	must(cmd.Start())
	tty.Close()
	var output string
	for buffer := make([]byte, 4096); ; {
		n, err := terminal.Read(buffer)
		if err != nil { // the program has closed the terminal
			_ = cmd.Wait() // the screen shows a failure
			return manual.OnScreen(output)
		}
		if output += string(buffer[:n]); strings.HasSuffix(output, "[y/N] ") {
			fmt.Fprintln(terminal, "y")
		} else if strings.HasSuffix(output, " to continue: ") {
			fmt.Fprintln(terminal, "practice")
		}
	}
}
