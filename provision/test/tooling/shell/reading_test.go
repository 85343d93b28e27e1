package shell

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"
)

// part is a script or a shell function, and the file that has it.
type part struct {
	file string
	body syntax.Node
}

// library is the shell code of the installer.
type library struct {
	scripts []part
	// A name can have several functions, such as one for a unit and one for a pod.
	functions map[string][]part
}

func (l *library) add(file, text string) error {
	tree, err := syntax.NewParser().Parse(strings.NewReader(text), file)
	if err != nil {
		return err
	}
	l.scripts = append(l.scripts, part{file, tree})
	for node := range syntax.Preorder(tree) {
		if f, ok := node.(*syntax.FuncDecl); ok {
			l.functions[f.Name.Value] = append(l.functions[f.Name.Value], part{file, f.Body})
		}
	}
	return nil
}

var usesProtocol = regexp.MustCompile(`(?m)(^|[;|&({] *|\t|then )(section|must|answers|search|if_exists) [a-z0-9"-]|^\w+\(\) [({]`)

// addLiterals reads the scripts in Go's strings. Prose that looks like one does not parse, or prints no section.
func (l *library) addLiterals(file string) error {
	tree, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	ast.Inspect(tree, func(node ast.Node) bool {
		text := textOf(node)
		return !usesProtocol.MatchString(text) || l.add(file, text) != nil
	})
	return nil
}

func installerScripts(t *testing.T) *library {
	l := &library{functions: map[string][]part{}}
	err := filepath.WalkDir("../../..", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{"test", "testdata", "simulated", "section"}, entry.Name()):
			return fs.SkipDir
		case strings.HasSuffix(file, ".sh"):
			text, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			return l.add(file, string(text))
		case strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go"):
			return l.addLiterals(file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// calls returns the words of each command of a part, without those of the functions that it defines.
func (p part) calls() (all [][]string) {
	syntax.Walk(p.body, func(node syntax.Node) bool {
		if call, ok := node.(*syntax.CallExpr); ok && len(call.Args) > 0 {
			var words []string
			for _, word := range call.Args {
				words = append(words, word.Lit())
			}
			all = append(all, words)
		}
		_, isFunction := node.(*syntax.FuncDecl)
		return !isFunction
	})
	return all
}

func (p part) prints() bool {
	return slices.ContainsFunc(p.calls(), func(words []string) bool { return words[0] == "section" })
}

// protocol has the functions of package section.
var protocol = []string{"section", "must", "answers", "search", "if_exists", "failed"}

// definitions returns the functions that a name can mean in a file.
func (l *library) definitions(name, file string) []part {
	if own := slices.DeleteFunc(slices.Clone(l.functions[name]), func(p part) bool { return p.file != file }); len(own) > 0 {
		return own
	}
	return l.functions[name]
}

// reading returns the parts that print a section, and the functions that they call.
func (l *library) reading() []part {
	all := slices.Concat(append(slices.Collect(maps.Values(l.functions)), l.scripts)...)
	found := slices.DeleteFunc(all, func(p part) bool { return !p.prints() })
	for i := 0; i < len(found); i++ {
		for _, words := range found[i].calls() {
			for _, called := range l.definitions(words[0], found[i].file) {
				if !slices.Contains(found, called) {
					found = append(found, called)
				}
			}
		}
	}
	return found
}

// unreported returns FILE: PROGRAM for each program that a reading script runs more often than it reports its failure.
func (l *library) unreported() (found []string) {
	for _, p := range l.reading() {
		unhandled := map[string]int{}
		for _, words := range p.calls() {
			name := cmp.Or(words[0], "$@")
			isPlaceholder := strings.HasPrefix(name, "@") // for another script, which is checked by itself
			if name == "failed" {
				unhandled[words[2]]--
			} else if !isPlaceholder && !slices.Contains(protocol, name) && l.functions[name] == nil && !interp.IsBuiltin(name) {
				unhandled[name]++
			}
		}
		for name, calls := range unhandled {
			if calls > 0 {
				found = append(found, filepath.Base(p.file)+": "+name)
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// handledByTheScript says why a program may run without the protocol.
var handledByTheScript = map[string]string{
	"aftermath.sh: busctl":  "its failure is the section logind-silent",
	"backupdir.go: setpriv": "it only asks whether this setpriv can change the user",
	"backupdir.sh: $@":      "the command is repeated with if_exists",
	"connect.sh: timeout":   "the caller reports it as openssl",
	"leftovers.go: $@":      "the callers that read pass a function",
	"look.sh: $@":           "the callers that read pass a function",
	"pod.sh: sleep":         "it reads nothing",
	"trystart.sh: env":      "it is reported as musterd",
}

// TestEachFailedCommandIsNamedOrHarmless fails the commands that simulated hosts run. This test also reaches the other branches.
func TestReadingScriptsReportEachFailure(t *testing.T) {
	l := installerScripts(t)
	found := l.unreported()
	for _, call := range found {
		if handledByTheScript[call] == "" {
			t.Errorf("%s: a failure would pass for an answer; run it with must, answers or if_exists", call)
		}
	}
	for call := range handledByTheScript {
		if !slices.Contains(found, call) {
			t.Errorf("%s: no reading script needs this exception", call)
		}
	}
}

func TestUnreportedProgramsAreFound(t *testing.T) {
	l := &library{functions: map[string][]part{}}
	const script = `size() { stat x | must tail; }; erase() { rm x; }
section a; if [ -e x ]; then y=$(size); else must df "$(readlink x)"; fi`
	if err := l.add("a.sh", script); err != nil {
		t.Fatal(err)
	}
	if got := l.unreported(); !slices.Equal(got, []string{"a.sh: readlink", "a.sh: stat"}) {
		t.Errorf("got %q", got)
	}
}
