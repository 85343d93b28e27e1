package section

import (
	"errors"
	"go/build"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"
)

const checkout = "../.."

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
			if !strings.Contains(page, "`"+dir+"`") {
				t.Errorf("docs/architecture.md does not name the package %s", dir)
			}
			return nil
		}
		for _, imported := range pkg.Imports {
			name, ours := strings.CutPrefix(imported, "muster/")
			if name == "kvserver/hint" && strings.HasPrefix(dir, "cmd/musterctl") {
				continue // the exception that the page names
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

func TestLinterHasTheLayers(t *testing.T) {
	_, places := diagram(t)
	text, err := os.ReadFile(filepath.Join(checkout, ".golangci.yml"))
	if err != nil {
		t.Fatal(err)
	}
	var config struct {
		Linters struct {
			Settings struct {
				Depguard struct {
					Rules map[string]struct {
						Files []string
						Deny  []struct{ Pkg string }
					}
				}
			}
		}
	}
	if err := yaml.Unmarshal(text, &config); err != nil {
		t.Fatal(err)
	}
	for from, own := range places {
		var denied []string
		for _, rule := range config.Linters.Settings.Depguard.Rules {
			if slices.Contains(rule.Files, "**/"+from+"/*.go") {
				for _, deny := range rule.Deny {
					denied = append(denied, deny.Pkg)
				}
			}
		}
		for to, other := range places {
			want := other.column == own.column && other.layer < own.layer
			if got := slices.Contains(denied, "muster/"+to+"$"); got != want {
				t.Errorf("%s must not import %s: %t in the diagram, %t in .golangci.yml", from, to, want, got)
			}
		}
	}
}
