package shell

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

const maxLines = 10

var shellSyntax = regexp.MustCompile(`(?m)"\$[\w{(@]|>/dev/null|^set -[eu]|^\s*(fi|done|esac)$`)

// textOf joins the literals of a sum of strings.
func textOf(node ast.Node) string {
	switch node := node.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(node.Value) // empty for a number
		return text
	case *ast.BinaryExpr:
		return textOf(node.X) + textOf(node.Y)
	}
	return ""
}

func longScripts(file *ast.File) (found []token.Pos) {
	ast.Inspect(file, func(node ast.Node) bool {
		text := strings.TrimSpace(textOf(node))
		if strings.Count(text, "\n") < maxLines || !shellSyntax.MatchString(text) {
			return true
		}
		found = append(found, node.Pos())
		return false
	})
	return found
}

func TestLongScriptsAreRecognized(t *testing.T) {
	script := func(lines int) string { return strconv.Quote(strings.Repeat("echo \"$1\"\n", lines)) }
	for expression, want := range map[string]int{
		script(10):                        0,
		script(11):                        1,
		"run(" + script(11) + ")":         1,
		script(6) + " + b + " + script(5): 1,

		strconv.Quote(strings.Repeat("help\n", 20)): 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; var a = "+expression, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(longScripts(file)); got != want {
			t.Errorf("%d long scripts in %s, want %d", got, expression, want)
		}
	}
}

func TestLongScriptsAreFiles(t *testing.T) {
	files := token.NewFileSet()
	for _, dir := range []string{"cmd", "kvserver", "pki", "provision", "templates"} {
		err := filepath.WalkDir(filepath.Join("../../../..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for _, at := range longScripts(file) {
				t.Errorf("%s: the script has more than %d lines; embed it from scripts/NAME.sh", files.Position(at), maxLines)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
