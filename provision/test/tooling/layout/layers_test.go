package layout

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const checkout = "../../../.."

// graph has the names that each name points to.
type graph map[string][]string

// productImports returns the imports among the packages of the product, on all platforms.
func productImports(t *testing.T) graph {
	t.Helper()
	imports := graph{}
	err := fs.WalkDir(os.DirFS(checkout), ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || file == "." {
			return err
		}
		if name := entry.Name(); entry.IsDir() && (name == "test" || name == "testdata" || name == "examples" || name[0] == '.') {
			return fs.SkipDir
		}
		if path.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") {
			return nil
		}
		source, err := parser.ParseFile(token.NewFileSet(), filepath.Join(checkout, file), nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		dir := path.Dir(file)
		for _, spec := range source.Imports {
			if name, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), "muster/"); ours && !slices.Contains(imports[dir], name) {
				imports[dir] = append(imports[dir], name)
			}
		}
		return nil
	})
	if err != nil || len(imports) < 50 {
		t.Fatalf("only %d packages were found: %v", len(imports), err)
	}
	return imports
}

// entries returns the entries that hold two packages, in the deepest folder that has both.
// An entry is a subfolder, or the folder's own package, which ends in a dot.
func entries(importer, imported string) (from, to string) {
	a, b := strings.Split(importer+"/.", "/"), strings.Split(imported+"/.", "/")
	shared := 0
	for a[shared] == b[shared] {
		shared++
	}
	return strings.Join(a[:shared+1], "/"), strings.Join(b[:shared+1], "/")
}

// way returns a shortest way between two names, with both; nil if there is none.
func (g graph) way(from, to string) []string {
	ways := map[string][]string{from: {from}}
	for queue := []string{from}; len(queue) > 0; queue = queue[1:] {
		for _, next := range g[queue[0]] {
			if ways[next] == nil {
				ways[next] = append(slices.Clone(ways[queue[0]]), next)
				queue = append(queue, next)
			}
		}
	}
	return ways[to]
}

// circle returns imports by which the entries of a folder import each other; nil if there are none.
func circle(imports graph) []string {
	arrows, cause := graph{}, map[[2]string]string{}
	for _, importer := range slices.Sorted(maps.Keys(imports)) {
		for _, imported := range imports[importer] {
			from, to := entries(importer, imported)
			arrows[from] = append(arrows[from], to)
			cause[[2]string{from, to}] = fmt.Sprintf("%s imports %s", importer, imported)
			back := arrows.way(to, from)
			if back == nil {
				continue
			}
			var found []string
			for _, next := range back {
				found = append(found, cause[[2]string{from, next}])
				from = next
			}
			return found
		}
	}
	return nil
}

func TestEntriesOfAFolderImportOneWay(t *testing.T) {
	if found := circle(productImports(t)); found != nil {
		t.Errorf("entries of a folder import each other; move the code that both need down:\n%s", strings.Join(found, "\n"))
	}
}

// The compiler accepts each of these imports.
func TestPlantedUpwardImportIsFound(t *testing.T) {
	for importer, imported := range map[string]string{
		"provision/internal/host/journal":      "provision/internal/workstation/kubekeys",
		"provision/base/plural":                "provision/internal/etcd/keyusage",
		"kvserver/internal/base/memberid":      "kvserver/internal/network/tlsbatch",
		"kvserver/internal/store/v2tree":       "kvserver/internal/api/token",
		"provision/internal/step/install":      "provision/internal/operation/restore/strategy",
		"kvserver/internal/backup/objectstore": "provision/base/durable",
	} {
		imports := productImports(t)
		imports[importer] = append(imports[importer], imported)
		if found := circle(imports); !slices.Contains(found, importer+" imports "+imported) {
			t.Errorf("with an import of %s in %s, the circle is %q", imported, importer, found)
		}
	}
}

// commands is the folder with a package for each group of muster's commands.
const commands = "cmd/muster/internal/command/"

// importsAmongCommands returns the imports from one group of commands into another.
func importsAmongCommands(imports graph) (found []string) {
	for _, importer := range slices.Sorted(maps.Keys(imports)) {
		for _, imported := range imports[importer] {
			if from, _ := entries(importer, imported); path.Dir(from)+"/" == commands {
				found = append(found, importer+" imports "+imported)
			}
		}
	}
	return found
}

func TestNoCommandImportsAnother(t *testing.T) {
	imports := productImports(t)
	if found := importsAmongCommands(imports); found != nil {
		t.Errorf("move the code that both commands need below them, such as into ui:\n%s", strings.Join(found, "\n"))
	}
	for importer, imported := range map[string]string{"repair": "setup", "backup": "inspect/tunnel"} {
		if imports[commands+importer] == nil || imports[commands+imported] == nil {
			t.Errorf("%s lacks the package %s or %s", commands, importer, imported)
		}
		if planted := (graph{commands + importer: {commands + imported}}); importsAmongCommands(planted) == nil {
			t.Errorf("an import of %s in %s is not found", imported, importer)
		}
	}
}

// Only the subfolders with packages of the product count.
func TestFoldersHaveFewSubfolders(t *testing.T) {
	const limit = 12
	subfolders := graph{}
	for importer, imported := range productImports(t) {
		for _, dir := range append(imported, importer) {
			for ; dir != "."; dir = path.Dir(dir) {
				if parent := path.Dir(dir); !slices.Contains(subfolders[parent], dir) {
					subfolders[parent] = append(subfolders[parent], dir)
				}
			}
		}
	}
	for folder, found := range subfolders {
		if len(found) > limit {
			t.Errorf("%s has %d subfolders, more than %d: %v", folder, len(found), limit, found)
		}
	}
}

// longestChain returns the longest chain of imports from a package on, among the packages with a prefix.
func (g graph) longestChain(from, prefix string) []string {
	chains := graph{}
	var longest func(dir string) []string
	longest = func(dir string) []string {
		if chains[dir] == nil {
			var rest []string
			for _, imported := range g[dir] {
				if strings.HasPrefix(imported, prefix) && len(longest(imported)) > len(rest) {
					rest = longest(imported)
				}
			}
			chains[dir] = append([]string{dir}, rest...)
		}
		return chains[dir]
	}
	return longest(from)
}

// The longer a chain of imports, the more packages a reader has to know to follow one call.
func TestImportsOfTheInstallerAreShallow(t *testing.T) {
	imports := productImports(t)
	for _, part := range []struct {
		from, prefix string
		limit        int
	}{{"cmd/muster", "cmd/muster/", 10}, {"provision", "", 17}} {
		if chain := imports.longestChain(part.from, part.prefix); len(chain) > part.limit {
			t.Errorf("a chain of %d imports, more than %d: %v", len(chain), part.limit, chain)
		}
	}
}
