package collector

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/provision/base/section"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/onhost/diskroom"
)

// shell runs a reading script on this machine.
func shell(t *testing.T, script string, args ...string) section.List {
	t.Helper()
	sections, err := section.RunLocally(t.Context(), "", script, args...)
	if err = errors.Join(err, sections.Err()); err != nil {
		t.Fatal(err)
	}
	return sections
}

// sectionsOf reads sections with the mark §.
func sectionsOf(text string) section.List { return section.Mark("§").Parse(text, "") }

func TestEnvironment(t *testing.T) {
	const pod = "metadata:\n  name: etcd\n  namespace: kube-system\n"
	dir := t.TempDir()
	for name, text := range map[string]string{
		"etcd.yaml": pod, "etcd.yaml~": pod + "spec: {}\n", ".hidden": pod, "json": `{"metadata": {"name": "etcd", "namespace": "kube-system"}}`,
		"events.yaml": strings.Replace(pod, "etcd", "etcd-events", 1), "broken": "name: etcd\n\t[",
	} {
		writeFile(t, filepath.Join(dir, name), text)
	}
	h := &Host{
		Want: desired.Host{Units: []desired.Unit{{Path: "ours"}}}, Facts: actual.Facts{Files: map[string]actual.FileFact{"ours": {Text: pod}}},
	}
	got, err := parseEnvironment(shell(t, environmentFunctions+`needs_program /no/musterd; other_manifests "$1/etcd.yaml"`, dir), nil, h, 0)
	if want := []string{filepath.Join(dir, "etcd.yaml~"), filepath.Join(dir, "json")}; !slices.Equal(got.Manifests, want) || !got.OtherPod {
		t.Errorf("manifests %q, want %q", got.Manifests, want)
	}
	if got.MissingProgram != "/no/musterd" || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestInodesOfADisk(t *testing.T) {
	h := &Host{Want: desired.Host{Units: []desired.Unit{{}}, Member: desired.Member{DataDir: "/my data/muster"}}}
	h.Facts.Disks = map[string]diskroom.Disk{"/my data/muster": {Mount: "/my data", Size: 1000, Free: 10}}
	for inodes, counts := range map[string]bool{"/dev/vda 500 500 0 100% /my data\n": true, "/dev/vda 0 0 0 - /my data\n": false} {
		got, err := parseEnvironment(sectionsOf("§inodes\nFilesystem Inodes\n"+inodes), nil, h, 0)
		if err != nil || len(got.Disks) != 1 || got.Disks[0].Free != 10 || (got.Disks[0].Inodes != nil) != counts {
			t.Errorf("%q: %+v, %v", inodes, got, err)
		}
	}
}

func TestAgeOfAProcess(t *testing.T) {
	if _, err := os.Stat("/proc/self/stat"); err != nil {
		t.Skip("hosts run Linux")
	}
	for pid, known := range map[int]bool{os.Getpid(): true, 0: false} {
		got := shell(t, "unit_log() { echo log; }\n"+logScript, "/bin/sh", "1", strconv.Itoa(pid))
		if age, err := time.ParseDuration(got.Get("age").Text() + "s"); (err == nil) != known || age < 0 || got.Get("log").Text() != "log" {
			t.Errorf("process %d: %+v", pid, got)
		}
	}
}
