package main

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const checkout = "../../../.."

func mustReadSuites(t *testing.T) suites {
	t.Helper()
	all, err := readSuites(checkout)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestSelection(t *testing.T) {
	const (
		lab       = " provision/test/realhosts/lab"
		chaos     = " kvserver/test/chaos"
		installer = " provision cmd/muster/test provision/test/simulated/drill" + lab
		server    = " kvserver kvserver/internal/store/mvcc kvserver/internal/replica kvserver/test/faults" + chaos
	)
	all := mustReadSuites(t)
	everything := strings.Join(slices.Collect(maps.Keys(all)), " ")
	for _, c := range []struct{ files, runs, skips string }{
		{"", "", everything},
		{"provision/internal/diagnosis/kinds.go", "provision/internal/diagnosis" + installer, "pki" + server},
		{"provision/internal/diagnosis/kinds_test.go", "provision/internal/diagnosis", installer + server},
		{"provision/internal/host/actual/scripts/data.sh", "provision/internal/host/actual" + installer, server},
		{"provision/test/support/testenv/testdata/launcher/main.go", installer, server},
		{"templates/musterd.service.tmpl", "provision/internal/host/desired" + installer, server},
		{"cmd/muster/internal/command/inspect/status.go",
			"cmd/muster cmd/muster/test provision/test/simulated/drill provision/test/controlplane/kubernetes" + lab, server},
		{"cmd/musterd/main.go", "kvserver/test/faults provision/inventory/serverflag" + chaos + installer, "kvserver/internal/store/mvcc"},
		{"kvserver/internal/store/mvcc/store.go", "kvserver/test/otherclients" + server + installer, "pki"},
		{"kvserver/internal/replica/DESIGN.md", "kvserver/internal/replica", chaos + installer},
		{"kvserver/test/chaos/disk/disk.go", chaos, installer},
		{"docs/tutorial.md", "provision/test/tooling/layout provision/test/controlplane/lifecycle" + lab, "provision" + server},
		{"docs/runbook.md pki/store_test.go", "templates pki", "provision" + server},
		{"go.mod", everything, ""},
		{"Makefile", everything, ""},
		{"examples/lab/require", everything, ""},
		{"provision/deleted/deleted.go", everything, ""},
		{"docs/tutorial.md unknown/file", everything, ""},
	} {
		got := all.affectedBy(strings.Fields(c.files)...)
		for dir := range strings.FieldsSeq(c.runs) {
			if !slices.Contains(got, dir) {
				t.Errorf("%q does not select %s", c.files, dir)
			}
		}
		for dir := range strings.FieldsSeq(c.skips) {
			if slices.Contains(got, dir) {
				t.Errorf("%q selects %s", c.files, dir)
			}
		}
	}
}

func TestTablesNameSuites(t *testing.T) {
	all := mustReadSuites(t)
	named := slices.Collect(maps.Keys(reads))
	for dir, built := range builds {
		named = append(append(named, dir), built...)
	}
	for _, dir := range named {
		if all[dir] == nil {
			t.Errorf("%s is no package", dir)
		}
	}
}

func TestFilesSelectTheTestsThatNameThem(t *testing.T) {
	all, files := mustReadSuites(t), os.DirFS(checkout)
	relativePath := regexp.MustCompile(`"(\.\./[\w./*-]*\w\.[\w*]+)"`)
	for dir := range all {
		tests, _ := fs.Glob(files, dir+"/*_test.go")
		for _, test := range tests {
			text, err := fs.ReadFile(files, test)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range relativePath.FindAllStringSubmatch(string(text), -1) {
				named, _ := fs.Glob(files, path.Join(dir, match[1]))
				for _, file := range named {
					if !all.affects(file, dir) {
						t.Errorf("%s names %s; add that to reads", test, file)
					}
				}
			}
		}
	}
}
