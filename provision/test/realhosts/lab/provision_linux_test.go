package lab

import (
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var rounds = flag.Int("rounds", 1, "measure this many times and print the medians")

var released = flag.String("lab.released", "", "directory with the programs of the last release")

const (
	firstApply    = "first apply"
	secondApply   = "apply without changes"
	statusCommand = "status"
	upgrade       = "upgrade"
	restorePods   = "restore of 200 MB"
)

// TestProvisionSpeed times muster, its last release, and an Ansible playbook that installs the
// same. The ratios are reported, not enforced.
func TestProvisionSpeed(t *testing.T) {
	needHosts(t)
	type cell struct{ link, tool, command string }
	times := map[cell][]time.Duration{}
	links := []string{"far", "local"}
	for range *rounds {
		for _, link := range links {
			for _, tool := range []string{"muster", "released", "ansible"} {
				t.Run(link+"-"+tool, func(t *testing.T) {
					h := up(t, 3)
					if link == "far" {
						h.moveAway(100*time.Millisecond, 20e6)
					}
					measure := func(command string, do func()) {
						took, at := timed(do), cell{link, tool, command}
						times[at] = append(times[at], took)
						load, _ := os.ReadFile("/proc/loadavg")
						t.Logf("%s: %.2fs, load %.4s", command, took.Seconds(), load)
					}
					switch tool {
					case "muster":
						h.operate(*programs, measure)
					case "released":
						h.operate(*released, measure)
					default:
						play := h.playbook()
						measure(firstApply, play)
						measure(secondApply, play)
					}
				})
			}
		}
	}
	for _, link := range links {
		t.Logf("%-24s %9s %9s %9s %16s", link+" link, seconds", "ansible", "released", "muster", "released/muster")
		for _, command := range []string{firstApply, secondApply, statusCommand, upgrade, restorePods} {
			of := func(tool string) float64 { return medianSeconds(times[cell{link, tool, command}]) }
			row := fmt.Sprintf("%-24s %9.2f %9.2f %9.2f %16.2f", command, of("ansible"), of("released"), of("muster"), of("released")/of("muster"))
			t.Log(strings.ReplaceAll(row, "NaN", "  -"))
		}
	}
}

// operate runs the commands with the programs of a directory. The upgrade installs them again with one more byte.
func (h *hosts) operate(dir string, measure func(command string, do func())) {
	muster := func(args ...string) func() {
		return func() { h.must(20*time.Minute, filepath.Join(dir, "muster"), append(args, "-f", h.inventory)...) }
	}
	measure(firstApply, muster("apply", "--yes"))
	measure(secondApply, muster("apply", "--yes"))
	measure(statusCommand, muster("status"))
	next, snapshot := h.t.TempDir(), filepath.Join(h.state, "pods.db")
	h.workstation.Must(`for name in musterd musterctl; do { cat "$1/$name"; echo; } >"$2/$name"; done`, dir, next)
	measure(upgrade, muster("apply", "--yes", "--binary-dir", next))
	h.savePods(snapshot, 200e6)
	h.t.Log("bytes of the snapshot, plain and with gzip -1: ", strings.Fields(h.workstation.Must(`wc -c <"$1"; gzip -1 <"$1" | wc -c`, snapshot)))
	measure(restorePods, muster("restore", snapshot, "--yes-lose-writes", "lab", "--binary-dir", next))
}

func timed(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}

func medianSeconds(times []time.Duration) float64 {
	if len(times) == 0 {
		return math.NaN()
	}
	slices.Sort(times)
	return times[len(times)/2].Seconds()
}

// playbook returns what runs the playbook on the lab's hosts.
func (h *hosts) playbook() func() {
	h.t.Helper()
	config := filepath.Join(h.state, "ssh_config")
	var text strings.Builder
	text.WriteString("[controllers]\n")
	for i, name := range h.names {
		fmt.Fprintf(&text, "%s entry=%s=%s client=%s peer=%s=https://%s:2380\n", name, name, h.address(i), h.endpoint(i), name, h.address(i))
	}
	inventory := filepath.Join(h.state, "ansible.ini")
	if err := os.WriteFile(inventory, []byte(text.String()), 0o600); err != nil {
		h.t.Fatal(err)
	}
	h.t.Setenv("ANSIBLE_CONFIG", filepath.Join("testdata", "ansible", "ansible.cfg"))
	return func() {
		h.t.Helper()
		h.must(10*time.Minute, "ansible-playbook", "-i", inventory,
			"-e", "programs="+*programs, "-e", "pki="+filepath.Join(h.state, "ansible-pki"),
			"--ssh-common-args", "-F "+config, filepath.Join("testdata", "ansible", "site.yml"))
	}
}
