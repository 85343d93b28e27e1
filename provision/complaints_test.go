package provision

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// proof is what a row of COMPLAINTS.md ends with: `package.TestName`, with the
// name of a subtest or without, or a `path` from the directory of that file.
var proof = regexp.MustCompile("`([^`]+)`")

// Every test and every file that COMPLAINTS.md names exists, and every row names
// one.
func TestComplaintsHaveTests(t *testing.T) {
	text, err := os.ReadFile("COMPLAINTS.md")
	if err != nil {
		t.Fatal(err)
	}
	tests := testsOf(t, "..")
	rows := 0
	for i, line := range strings.Split(string(text), "\n") {
		cells := strings.Split(strings.Trim(line, "|"), "|")
		if !strings.HasPrefix(line, "|") || strings.Contains(line, "| ---") || strings.Contains(line, "| test |") {
			continue
		}
		rows++
		named := proof.FindAllStringSubmatch(cells[len(cells)-1], -1)
		if len(named) == 0 {
			t.Errorf("line %d names no test: %s", i+1, line)
		}
		for _, n := range named {
			name, sub, _ := strings.Cut(n[1], "/")
			if !strings.Contains(name, ".Test") {
				if _, err := os.Stat(n[1]); err != nil {
					t.Errorf("line %d: %v", i+1, err)
				}
				continue
			}
			if !tests[name] || sub != "" && !tests[strings.Split(name, ".")[0]+" "+sub] {
				t.Errorf("line %d: there is no %s", i+1, n[1])
			}
		}
	}
	if rows < 40 {
		t.Errorf("only %d rows were found", rows)
	}
}

// testsOf are the tests below a directory as "package.TestName", and as
// "package text" every text that could be the name of a subtest.
func testsOf(t *testing.T, root string) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() && strings.HasPrefix(d.Name(), ".") && len(d.Name()) > 2 {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv == nil {
					found[file.Name.Name+"."+n.Name.Name] = true
				}
			case *ast.BasicLit:
				if n.Kind == token.STRING {
					found[file.Name.Name+" "+strings.Trim(n.Value, "`\"")] = true
				}
			}
			return true
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}
