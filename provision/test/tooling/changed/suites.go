package main

import (
	"errors"
	"go/build"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// builds has the packages that a suite compiles with the go command.
var builds = map[string][]string{
	"cmd/muster/test":                        {"cmd/musterd", "cmd/musterctl"},
	"kvserver/test/benchmark":                {"cmd/musterd"},
	"kvserver/test/chaos":                    {"cmd/musterd"},
	"kvserver/test/support/processes":        {"cmd/musterd"},
	"provision/test/simulated/drill":         {"cmd/muster"},
	"provision/test/controlplane/kubernetes": {"cmd/muster", "cmd/musterd", "cmd/musterctl"},
	"provision/test/realhosts/lab":           {"cmd/muster"},
	"provision/test/simulated/released":      {"provision", "provision/simulated"},
	"provision/test/support/testenv":         {"cmd/musterd", "cmd/musterctl"},
}

// reads has the prefixes of the files of other directories that a suite reads. The empty prefix is that of all files.
var reads = map[string][]string{
	"cmd/muster/test":                {"README.md", "docs/commands.md", "docs/inventory.md", "docs/security.md"},
	"cmd/musterd":                    {"docs/musterd.md"},
	"provision/test/tooling/layout":  {""},
	"provision/test/tooling/changed": {""},
	"kvserver":                       {"docs/musterd.md"},
	"kvserver/hint":                  {"cmd/musterctl/", "cmd/musterd/", "kvserver/", "pki/"},
	"kvserver/test/faults":           {"CHANGELOG.md", "kvserver/test/formats/testdata/"},
	"provision/internal/diagnosis":   {"docs/findings.md", "templates/alerts.yml"},
	"provision/test/controlplane/kubernetes": { // the first two through links
		"kvserver/test/support/", "provision/test/support/testenv/realhost/", "docs/monitoring.md",
	},
	"provision/test/realhosts/lab":          {"README.md", "docs/"},
	"provision/test/controlplane/lifecycle": {"docs/", "examples/kubernetes-events/"},
	"provision/test/simulated/released":     {"docs/development/formats.md"},
	"provision/test/tooling/shell":          {""},
	"provision/inventory":                   {"docs/inventory.md"},
	"templates":                             {"docs/runbook.md"},
}

// suite is a package of the main module, or another module as a whole.
type suite struct {
	module               bool
	imports, testImports []string
}

// suites are found by their directories.
type suites map[string]*suite

func readSuites(checkout string) (suites, error) {
	all, tagged := suites{}, build.Default
	tagged.BuildTags = []string{"clients", "simulation", "storagedata"} // of long tests
	err := fs.WalkDir(os.DirFS(checkout), ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() || dir == "." {
			return err
		}
		if entry.Name() == "testdata" || strings.HasPrefix(entry.Name(), ".") {
			return fs.SkipDir
		}
		pkg, err := tagged.ImportDir(filepath.Join(checkout, dir), 0)
		if empty := (*build.NoGoError)(nil); errors.As(err, &empty) {
			return nil
		} else if err != nil {
			return err
		}
		s := all[all.above(dir)]
		if s == nil || !s.module {
			_, err := os.Stat(filepath.Join(checkout, dir, "go.mod"))
			s = &suite{module: err == nil}
			all[dir] = s
		}
		s.imports = slices.Concat(s.imports, directories(pkg.Imports), builds[dir])
		s.testImports = slices.Concat(s.testImports, directories(pkg.TestImports), directories(pkg.XTestImports))
		return nil
	})
	return all, err
}

func directories(imports []string) (dirs []string) {
	for _, name := range imports {
		if dir, ours := strings.CutPrefix(name, "muster/"); ours {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// above returns the nearest suite above a path, or "" if there is none.
func (all suites) above(file string) string {
	for dir := path.Dir(file); dir != path.Dir(dir); dir = path.Dir(dir) {
		if all[dir] != nil {
			return dir
		}
	}
	return ""
}

// owner returns the suite that a file is part of, which is "" for a page of the manual.
func (all suites) owner(file string) (dir string, known bool) {
	if strings.HasPrefix(file, "examples/") { // many tests use them, and so does the Makefile
		return "", false
	}
	dir = all.above(file)
	if dir == "" {
		return "", path.Ext(file) == ".md"
	}
	below, _, nested := strings.Cut(strings.TrimPrefix(file, dir+"/"), "/")
	return dir, !nested || below == "testdata" || below == "scripts" || all[dir].module
}

// addImported adds dirs to a set, with all that they import.
func (all suites) addImported(set map[string]bool, dirs ...string) {
	for _, dir := range dirs {
		if all[dir] == nil { // a package inside a module
			dir = all.above(dir)
		}
		if dir != "" && !set[dir] {
			set[dir] = true
			all.addImported(set, all[dir].imports...)
		}
	}
}

func (all suites) affects(file, dir string) bool {
	owner, known := all.owner(file)
	if !known || owner == dir {
		return true
	}
	if slices.ContainsFunc(reads[dir], func(prefix string) bool { return strings.HasPrefix(file, prefix) }) {
		return true
	}
	if strings.HasSuffix(file, "_test.go") || path.Ext(file) == ".md" {
		return false
	}
	imported := map[string]bool{}
	all.addImported(imported, dir)
	all.addImported(imported, all[dir].testImports...)
	return imported[owner]
}

func (all suites) affectedBy(files ...string) (dirs []string) {
	for _, dir := range slices.Sorted(maps.Keys(all)) {
		if slices.ContainsFunc(files, func(file string) bool { return all.affects(file, dir) }) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}
