package section

import (
	"errors"
	"go/build"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const checkout = "../.."

// shared has the packages that the other column may import, with the path prefix of the importers.
var shared = map[string]string{"kvserver/hint": "cmd/musterctl", "kvserver/report": "", "kvserver/sockets": "provision/internal/pathprobe", "pki/userkey": ""}

// place is the position of a package in the tables. The highest layer has the lowest number.
type place struct{ column, layer int }

// diagram returns the text of the architecture page, and the places of the packages in its tables.
func diagram(t *testing.T) (page string, places map[string]place) {
	t.Helper()
	text, err := os.ReadFile("../development/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	places = map[string]place{}
	_, layers, _ := strings.Cut(string(text), "\n## Layers\n")
	layers, _, _ = strings.Cut(layers, "\n## ")
	for column, table := range strings.Split(layers, "\n### Below ")[1:] {
		parent, _, _ := strings.Cut(table, "/")
		for layer, row := range strings.Split(table, "\n") {
			for _, quoted := range regexp.MustCompile("`[^`]+`").FindAllString(row, -1) {
				name := strings.Trim(quoted, "`")
				if _, err := os.Stat(filepath.Join(checkout, parent, name)); err == nil {
					name = path.Join(parent, name)
				} else if _, err := os.Stat(filepath.Join(checkout, name)); err != nil {
					t.Errorf("the tables have %s, which does not exist", name)
				}
				places[name] = place{column, layer}
			}
		}
	}
	return string(text), places
}

func TestPackagesFollowTheLayers(t *testing.T) {
	page, places := diagram(t)
	_, forTests, _ := strings.Cut(page, "Packages for tests only:")
	err := fs.WalkDir(os.DirFS(checkout), ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() || dir == "." {
			return err
		}
		_, notModule := os.Stat(filepath.Join(checkout, dir, "go.mod"))
		if notModule == nil || dir == "examples" || entry.Name() == "testdata" || strings.HasPrefix(entry.Name(), ".") {
			return fs.SkipDir
		}
		pkg, err := build.ImportDir(filepath.Join(checkout, dir), 0)
		if empty := (*build.NoGoError)(nil); errors.As(err, &empty) {
			return nil
		} else if err != nil {
			return err
		}
		own, drawn := places[dir]
		if !drawn {
			if !strings.Contains(forTests, "`"+dir+"`") {
				t.Errorf("docs/development/architecture.md has %s neither in a layer nor among the packages for tests", dir)
			}
			return nil
		}
		for _, imported := range pkg.Imports {
			name, ours := strings.CutPrefix(imported, "muster/")
			if users, ok := shared[name]; ok && strings.HasPrefix(dir, users) {
				continue
			}
			if other := places[name]; ours && (other.column != own.column || other.layer < own.layer) {
				t.Errorf("%s imports %s, which is not in its layer or below it", dir, name)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// The longer a chain of imports, the more packages a reader has to know to follow one call.
func TestImportsOfTheInstallerAreShallow(t *testing.T) {
	const limit = 20
	chains := map[string][]string{}
	var longest func(dir string) []string
	longest = func(dir string) []string {
		if chains[dir] != nil {
			return chains[dir]
		}
		pkg, err := build.ImportDir(filepath.Join(checkout, dir), 0)
		if err != nil {
			t.Fatal(err)
		}
		var rest []string
		for _, imported := range pkg.Imports {
			if name, ours := strings.CutPrefix(imported, "muster/"); ours && len(longest(name)) > len(rest) {
				rest = longest(name)
			}
		}
		chains[dir] = append([]string{dir}, rest...)
		return chains[dir]
	}
	if chain := longest("cmd/muster"); len(chain) > limit {
		t.Errorf("a chain of %d imports, more than %d: %v", len(chain), limit, chain)
	}
}
