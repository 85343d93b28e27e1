package replica

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var declared = regexp.MustCompile(`(?m)^func Test(\w+)\(`)

// testsBelow are the names of all tests below a directory, without "Test", and of
// the packages that have tests.
func testsBelow(t *testing.T, root string) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		names[filepath.Base(filepath.Dir(path))] = true
		for _, found := range declared.FindAllStringSubmatch(string(text), -1) {
			names[found[1]] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// Every hazard in DESIGN.md names tests that exist, those of other packages behind
// the name of the package.
func TestHazardsHaveTests(t *testing.T) {
	text, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, found := strings.Cut(string(text), "| hazard | protection | test |\n|---|---|---|\n")
	if !found {
		t.Fatal("there is no table of hazards")
	}
	tests, rows := testsBelow(t, "../.."), 0
	for line := range strings.Lines(table) {
		if !strings.HasPrefix(line, "|") {
			break
		}
		rows++
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		for name := range strings.FieldsFuncSeq(cells[len(cells)-1], func(r rune) bool { return r == ',' || r == ' ' }) {
			if !tests[name] {
				t.Errorf("there is no test %s:%s", name, cells[0])
			}
		}
	}
	if rows < 40 {
		t.Errorf("only %d rows were found", rows)
	}
}
