package manual

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Omitted is the line that stands for lines of an output. Within a line, the dots stand for any text.
const Omitted = "...\n"

// Step is a command with the output that a page shows. Who is the name before the prompt, if any.
type Step struct{ Who, Command, Output string }

// Shell runs the command of a step.
type Shell func(Step) (output string, exitCode int)

// Excerpt relates the output of a run to that on the page.
type Excerpt struct {
	// Shown is the output on the page, with the values of the run.
	Shown string
	// Missing are lines that only the page has, and Hidden lines that only the run has.
	Missing, Hidden []string
}

// Run fails the test unless the command prints each line of the page. A wrong exit code ends the test.
func (s Step) Run(t testing.TB, shell Shell) Excerpt {
	t.Helper()
	output, code := shell(s)
	t.Logf("%s$ %s\n%s", s.Who, s.Command, output)
	if !s.mayExitWith(code) {
		t.Fatalf("%s exits with %d", s.Command, code)
	}
	e := s.Compare(output)
	if len(e.Missing) > 0 {
		t.Errorf("%s does not print %q", s.Command, e.Missing)
	}
	return e
}

func (s Step) mayExitWith(code int) bool {
	if _, codes, named := strings.Cut(s.Command, "# exits with "); named {
		return slices.Contains(strings.Fields(codes), strconv.Itoa(code))
	}
	showsError := strings.Contains("\n"+s.Output, "\nerror: ")
	return showsError == (code != 0)
}

// Compare finds a line of the output for each line of the page, in any order: hosts work at the same time.
func (s Step) Compare(output string) Excerpt {
	e := Excerpt{Hidden: slices.Collect(strings.Lines(output))}
	for line := range strings.Lines(s.Output) {
		pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(masked(line)), `\.\.\.`, ".*") + "$")
		i := slices.IndexFunc(e.Hidden, func(printed string) bool { return pattern.MatchString(masked(printed)) })
		switch {
		case line == Omitted, line == "\n":
		case i < 0:
			e.Missing = append(e.Missing, line)
		default:
			if !strings.Contains(line, "...") {
				line = e.Hidden[i]
			}
			e.Hidden = slices.Delete(e.Hidden, i, i+1)
		}
		e.Shown += line
	}
	return e
}

// varying matches what differs between two runs, or between two machines.
var varying = regexp.MustCompile(strings.Join([]string{
	// times
	`\d{4}-\d\d-\d\d([ T][\d:.]+Z?)?`, `\d{8}T\d{6}Z`, `-?\b(\d+m)?\d[\d.]* ?[mµn]?s\b`, `\(\d+d\)`,
	// sizes
	`\b\d[\d.]* ([KMGT]i)?B\b`, `\d+%`,
	// IDs, versions and revisions
	`\b[0-9a-f]{12,}(\.\d+)?\b`, `hash \w+`, ` 0\.\d+\.\d+\b`, `x86_64|aarch64`, `(revision|term|index) \d+`, `-r?\d+\.db`,
	// roles, and the order of the hosts
	`leader|follower`, `\(host \d+`, `\S+ -> \S+$`,
}, "|"))

// hostList matches names in the order of the members, which their IDs decide.
var hostList = regexp.MustCompile(`\w+-\d+(, \w+-\d+)+`)

func masked(line string) string {
	line = hostList.ReplaceAllStringFunc(strings.Join(strings.Fields(line), " "), func(list string) string {
		return strings.Join(slices.Sorted(strings.SplitSeq(list, ", ")), ", ")
	})
	return varying.ReplaceAllString(line, "*")
}
