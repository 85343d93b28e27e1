// Package section is the one format in which a script reports what it has read on a host. A script prints sections,
// and each has its output and, if a command in it has failed, that command's exit status and error text.
//
// The standard output has a header before each section. A failure is a record on the standard error, which names its
// section. It therefore also arrives from inside a pipeline or $(...), and costs no subshell and no temporary file.
// Headers and records begin with a random mark. The script reads that from its input, so that no file and no process on the
// host can imitate them.
package section

import (
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Functions are the shell functions of the protocol. The last five return the status of their command. A function that
// changing scripts also call can use those: without a mark they only run the command.
//
//	section NAME [SUBJECT]    begins a section
//	must COMMAND...           any status but 0 is a failure
//	answers 3,4 COMMAND...    these statuses are answers, unless the command prints an error
//	search ARGUMENT...        grep, for which no match is an answer
//	if_exists COMMAND...      a missing file and a process that has ended are answers
//	failed STATUS NAME        reports a failure that the script has noticed itself
//
// Every command of a reading script runs through one of them, and 2>/dev/null must not surround them.
//
//go:embed scripts/functions.sh
var Functions string

// Section is one answer of a host.
type Section struct {
	// Name is one word. Subject tells the sections of one name apart, and is usually a path.
	Name, Subject string
	// Output is incomplete if Err is set.
	Output string
	// Err is the first *Failure in the section.
	Err error
}

// Text returns the output without the white space around it.
func (s Section) Text() string { return strings.TrimSpace(s.Output) }

// Status returns the exit status of the command that has failed, or 0.
func (s Section) Status() int {
	if failure, ok := errors.AsType[*Failure](s.Err); ok {
		return failure.Status
	}
	return 0
}

// Lines returns the lines of the output that are not empty, without the white space around them.
func (s Section) Lines() (lines []string) {
	for line := range strings.Lines(s.Output) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// Failure is a command that has given no answer. It has neither the arguments nor the output, which can contain secrets.
type Failure struct {
	Command string
	Status  int
	// Text is the end of what the command has printed on the standard error, as one line.
	Text string
}

func (f *Failure) Error() string {
	if f.Text == "" {
		return fmt.Sprintf("%s exited with status %d", f.Command, f.Status)
	}
	return fmt.Sprintf("%s exited with status %d: %s", f.Command, f.Status, f.Text)
}

// List has the sections in the order in which the script has printed them.
type List []Section

// Named returns the sections with one of the names.
func (l List) Named(names ...string) List {
	return slices.DeleteFunc(slices.Clone(l), func(s Section) bool { return !slices.Contains(names, s.Name) })
}

// Get returns the first section with a name, or an empty one.
func (l List) Get(name string) Section {
	if at := slices.IndexFunc(l, func(s Section) bool { return s.Name == name }); at >= 0 {
		return l[at]
	}
	return Section{}
}

// About returns the sections with a subject.
func (l List) About(subject string) List {
	return slices.DeleteFunc(slices.Clone(l), func(s Section) bool { return s.Subject != subject })
}

// Without returns the sections that have none of the names.
func (l List) Without(names ...string) List {
	return slices.DeleteFunc(slices.Clone(l), func(s Section) bool { return slices.Contains(names, s.Name) })
}

// Has reports whether the script has printed a section with a name.
func (l List) Has(name string) bool { return l.Get(name).Name != "" }

// Subjects returns the subject of each section.
func (l List) Subjects() (subjects []string) {
	for _, s := range l {
		subjects = append(subjects, s.Subject)
	}
	return subjects
}

// Err returns the first failure.
func (l List) Err() error {
	for _, s := range l {
		if s.Err != nil {
			return s.Err
		}
	}
	return nil
}

// Mark separates the sections of one run of a script.
type Mark string

// NewMark returns a mark with 80 random bits. A longer one would only add traffic.
func NewMark() Mark { return Mark(rand.Text()[:16]) }

// Input is the first line of the script's standard input.
func (m Mark) Input() string { return string(m) + "\n" }

// Script returns what precedes a script, with the script's own functions, and the script as it is to run. Its exit status is 0
// unless it calls exit: the failures are in the sections.
func Script(functions, script string) (prelude, body string) {
	return Functions + strings.ReplaceAll(functions, Functions, "") + "read -r section_mark || exit\n", script + "\nexit 0\n"
}
