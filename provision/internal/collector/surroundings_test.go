package collector

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
)

func shell(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := exec.Command("sh", append([]string{"-c", script, "sh"}, args...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func TestSurroundings(t *testing.T) {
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
	out, _, _ := strings.Cut(shell(t, surroundingsScript, "", "", "/no/musterd", filepath.Join(dir, "etcd.yaml"), dir, "/no/directory"),
		endOfSurroundings)
	got := parseSurroundings(out, nil, h, 0)
	if want := []string{filepath.Join(dir, "etcd.yaml~"), filepath.Join(dir, "json")}; !slices.Equal(got.Manifests, want) || !got.OtherPod {
		t.Errorf("manifests %q, want %q", got.Manifests, want)
	}
	if got.MissingProgram != "/no/musterd" || len(got.Disks) != 1 || got.Disks[0].Free == 0 {
		t.Errorf("%+v from\n%s", got, out)
	}
}

func TestInodesOfADisk(t *testing.T) {
	const blocks = "Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/vda 1000 990 10 99% /my data\n"
	for inodes, lacks := range map[string]bool{"/dev/vda 500 500 0 100% /my data\n": true, "/dev/vda 0 0 0 - /my data\n": false, "": false} {
		disk, known := parseDisk("/my data/muster", blocks+inodes)
		if !known || disk.Mount != "/my data" || disk.Free != 10<<10 || (disk.Inodes != nil) != lacks {
			t.Errorf("%q: %+v", inodes, disk)
		}
	}
}

func TestAgeOfAProcess(t *testing.T) {
	if _, err := os.Stat("/proc/self/stat"); err != nil {
		t.Skip("hosts run Linux")
	}
	for pid, known := range map[int]bool{os.Getpid(): true, 0: false} {
		lines := strings.Split(shell(t, "unit_log() { echo log; }\n"+logScript, "/bin/sh", "1", strconv.Itoa(pid)), "\n")
		if age, err := time.ParseDuration(lines[1] + "s"); (err == nil) != known || age < 0 || lines[2] != "log" {
			t.Errorf("process %d: %q", pid, lines)
		}
	}
}
