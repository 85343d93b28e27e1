package section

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

const checkout = "../.."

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

// The longer a chain of imports, the more packages a reader has to know to follow one call.
func TestImportsOfTheInstallerAreShallow(t *testing.T) {
	const limit = 20
	imports, chains := productImports(t), graph{}
	var longest func(dir string) []string
	longest = func(dir string) []string {
		if chains[dir] == nil {
			var rest []string
			for _, imported := range imports[dir] {
				if len(longest(imported)) > len(rest) {
					rest = longest(imported)
				}
			}
			chains[dir] = append([]string{dir}, rest...)
		}
		return chains[dir]
	}
	if chain := longest("cmd/muster"); len(chain) > limit {
		t.Errorf("a chain of %d imports, more than %d: %v", len(chain), limit, chain)
	}
}
