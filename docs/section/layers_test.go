package section

import (
	"errors"
	"go/build"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

const checkout = "../.."

// shared has the packages that the other column may import, with the path prefix of the importers.
var shared = map[string]string{"kvserver/hint": "cmd/musterctl", "kvserver/report": "", "pki/userkey": ""}

// place is the position of a package in the diagram. Layer 1 is the highest.
type place struct{ column, layer int }

// diagram returns the text of the architecture page, and the places of the packages in its diagram.
func diagram(t *testing.T) (page string, places map[string]place) {
	t.Helper()
	text, err := os.ReadFile("../architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	places = map[string]place{}
	layer := 0
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "┌") || strings.HasPrefix(line, "├") {
			layer++
		}
		if !strings.HasPrefix(line, "│") {
			continue
		}
		for column, parent := range []string{"provision", "kvserver"} {
			for name := range strings.FieldsSeq(strings.Split(line, "│")[column+1]) {
				if _, err := os.Stat(filepath.Join(checkout, parent, name)); err == nil {
					name = path.Join(parent, name)
				} else if _, err := os.Stat(filepath.Join(checkout, name)); err != nil {
					t.Errorf("the diagram has %s, which does not exist", name)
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
				t.Errorf("docs/architecture.md has %s neither in the diagram nor among the packages for tests", dir)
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
