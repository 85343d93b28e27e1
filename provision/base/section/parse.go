package section

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Parse reads both outputs of a script that has run to its end.
func (m Mark) Parse(stdout, stderr string) (all List) {
	for _, text := range strings.Split(stdout, string(m))[1:] {
		title, output, _ := strings.Cut(text, "\n")
		name, subject, _ := strings.Cut(title, " ")
		all = append(all, Section{Name: name, Subject: subject, Output: output})
	}
	failures, _ := m.readErrors(stderr)
	for _, f := range failures {
		all = all.withFailure(f.record, f.text)
	}
	return all
}

// Strip returns the standard error of a script that has ended early, without the records and the text of answers.
func (m Mark) Strip(stderr string) string {
	failures, rest := m.readErrors(stderr)
	var lines []string
	for _, f := range failures {
		lines = append(lines, f.text...)
	}
	return strings.Join(append(lines, rest...), "\n")
}

type failedRecord struct {
	record
	text []string
}

// readErrors returns the failures, and the lines that belong to no record.
func (m Mark) readErrors(stderr string) (failures []failedRecord, rest []string) {
	pieces := strings.Split(stderr, string(m))
	said := errorText{begins: map[string]int{}}
	said.add(pieces[0])
	for _, piece := range pieces[1:] {
		line, text, _ := strings.Cut(piece, "\n")
		if r := parseRecord(line); r.expects == begin {
			said.begins[r.command] = len(said.lines)
		} else if lines := said.take(r); !r.isAnswer(lines) {
			failures = append(failures, failedRecord{r, lines})
		}
		said.add(text)
	}
	return failures, said.lines
}

// record is a line of section_report.
type record struct {
	// expects is a list of statuses, or one of the constants.
	expects       string
	status        int
	command       string
	name, subject string
}

const (
	// begin precedes a command whose error text decides between an answer and a failure.
	begin = "begin"
	// success is the record of must and failed, and missing that of if_exists.
	success, missing = "0", "missing"
)

func parseRecord(line string) record {
	words := append(strings.SplitN(line, " ", 5), "", "", "", "")
	status, err := strconv.Atoi(words[1])
	if err != nil { // a damaged record still is a failure
		status = -1
	}
	return record{expects: words[0], status: status, command: words[2], name: words[3], subject: words[4]}
}

func (r record) isAnswer(errorText []string) bool {
	const brokenPipe = 128 + 13
	// A command that inherits an ignored SIGPIPE is not killed, and complains instead.
	complainsOfPipe := len(errorText) > 0 && !slices.ContainsFunc(errorText, func(line string) bool {
		return !strings.Contains(line, r.command) || !strings.Contains(strings.ToLower(line), "broken pipe")
	})
	switch {
	case r.status == brokenPipe || complainsOfPipe: // head has had enough; if the reader has failed, it says so itself
		return true
	case r.expects == missing: // 126 and 127 have the same words, for a missing library of the command itself
		return r.status <= 2 && len(errorText) > 0 && !slices.ContainsFunc(errorText, isOtherThanMissing)
	case r.command == "grep": // it filters commands that warn and succeed, such as journalctl and ctr, and its own errors have its name
		errorText = slices.DeleteFunc(slices.Clone(errorText), func(line string) bool { return !strings.Contains(line, r.command) })
	}
	return len(errorText) == 0 && slices.Contains(strings.Split(r.expects, ","), strconv.Itoa(r.status))
}

// isOtherThanMissing knows ENOENT, ENOTDIR and ESRCH. A shell learns errno only as text, which LC_ALL=C fixes. A test before the
// command would not do: test -e also denies a file on a broken disk, and the file can vanish after it.
func isOtherThanMissing(line string) bool {
	return !slices.ContainsFunc([]string{"no such file or directory", "not a directory", "no such process"}, func(text string) bool {
		return strings.Contains(strings.ToLower(line), text)
	})
}

// errorText is the standard error that no record has claimed yet.
type errorText struct {
	lines []string
	// begins has the first line that can be of a command. The commands of a pipeline run at the same time.
	begins map[string]int
}

func (e *errorText) add(text string) {
	for line := range strings.Lines(text) {
		// With a stale /etc/ld.so.preload every command prints this, and works.
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "ERROR: ld.so: ") {
			e.lines = append(e.lines, line)
		}
	}
}

func (e *errorText) take(r record) []string {
	from := 0
	if r.expects != success {
		from = e.begins[r.command]
	}
	taken := e.lines[from:]
	e.lines = slices.Clone(e.lines[:from])
	for command, at := range e.begins {
		e.begins[command] = min(at, from)
	}
	return taken
}

// withFailure adds a section if the command has failed before the first one.
func (l List) withFailure(r record, errorText []string) List {
	if causes := slices.DeleteFunc(slices.Clone(errorText), func(line string) bool { return !isOtherThanMissing(line) }); len(causes) > 0 {
		errorText = causes
	}
	failure := &Failure{Command: r.command, Status: r.status, Text: summary(errorText)}
	found := false
	for i, s := range l {
		if s.Name == r.name && s.Subject == r.subject {
			if found = true; s.Err == nil {
				l[i].Err = failure
			}
		}
	}
	if !found {
		l = append(l, Section{Name: r.name, Subject: r.subject, Err: failure})
	}
	return l
}

// summary keeps the text of a host from adding lines or colors to a message.
func summary(lines []string) string {
	const mostLines, mostBytes = 2, 400
	text := strings.Join(lines[max(0, len(lines)-mostLines):], "; ")
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text[:min(len(text), mostBytes)])
}
