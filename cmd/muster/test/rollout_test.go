package test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/kvserver/test/support/tier"
	"muster/provision/inventory"
	"muster/provision/simulated"
)

var rolloutClusters = flag.Int("rollout-clusters", 5, "number of clusters in TestRolloutStopsAtTheFirstFailure")

func TestRolloutStopsAtTheFirstFailure(t *testing.T) {
	t.Parallel()
	tier.Shard(t)
	all := *rolloutClusters
	w := newWorkstation(t)
	file, clusters := startFleetHosts(t, all, all)
	muster := func(wantCode int, args ...string) string {
		t.Helper()
		cmd := w.command(append(args, "-f", file)...)
		out, _ := cmd.CombinedOutput()
		if code := cmd.ProcessState.ExitCode(); code != wantCode {
			t.Fatalf("muster %s exits with %d:\n%s", strings.Join(args, " "), code, out)
		}
		return string(out)
	}
	apply := func(wantCode int, args ...string) string {
		t.Helper()
		return muster(wantCode, slices.Concat([]string{"apply", "--binary-dir", w.programs}, args)...)
	}
	changed := func() (count int) {
		for _, c := range clusters {
			unit, err := os.ReadFile(c.Hosts[0].Path("/etc/systemd/system/musterd.service"))
			if err != nil {
				t.Fatal(err)
			}
			if bytes.Contains(unit, []byte("--quota-backend-bytes=3221225472")) {
				count++
			}
		}
		return count
	}
	apply(0, "--yes", "--parallel", "5")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	text = regexp.MustCompile(`(?m)^cluster: .*\n`).ReplaceAll(text, []byte("${0}quota: 3GiB\n"))
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	planned := muster(2, "plan", "--binary-dir", w.programs)
	fingerprint := regexp.MustCompile(`--plan (fleet-\w+)\n$`).FindStringSubmatch(planned)
	if fingerprint == nil {
		t.Fatalf("the plan has no fingerprint of the fleet:\n%s", planned)
	}

	third := clusters[2].Hosts[0]
	third.Inject(simulated.Faults{Fail: func(c simulated.Command) *simulated.Failure {
		if c.Name == "systemctl" && slices.Contains(c.Args, "start") {
			return &simulated.Failure{Stderr: "the unit does not start"}
		}
		return nil
	}})
	out := apply(1, "--yes", "--plan", fingerprint[1])
	stopped := fmt.Sprintf("the rollout has stopped at fleet-2, and left %d untouched", all-3)
	if !strings.Contains(out, "done: fleet-0, fleet-1\nfailed: fleet-2\nuntouched: fleet-3, ") || !strings.Contains(out, stopped) {
		t.Errorf("the result of the rollout:\n%s", out)
	}
	// A retry must not go past the broken cluster, also if that one now fails before any change.
	third.Inject(simulated.Faults{MissingCommands: []string{"flock"}})
	if out := apply(1, "--yes"); !strings.Contains(out, stopped) || changed() > 3 {
		t.Fatalf("%d clusters have the change after a retry:\n%s", changed(), out)
	}

	third.Inject(simulated.Faults{})
	apply(0, "--yes", "--cluster", "fleet-2")
	clone := t.TempDir()
	for _, c := range clusters {
		name := filepath.Base(filepath.Dir(c.Inventory)) + "-pki"
		if err := os.CopyFS(filepath.Join(clone, name), os.DirFS(filepath.Join(filepath.Dir(file), name))); err != nil {
			t.Fatal(err)
		}
	}
	w, file = newWorkstation(t), filepath.Join(clone, "fleet.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out := apply(1, "--yes", "--plan", "fleet-01234567"); !strings.Contains(out, "is not the approved one") || changed() != 3 {
		t.Errorf("with another fingerprint:\n%s", out)
	}
	if out := apply(0, "--yes", "--plan", fingerprint[1]); changed() != all {
		t.Errorf("%d clusters have the change:\n%s", changed(), out)
	}
}

// The apply of the first cluster succeeds, and leaves a problem. The operator's commands then push it out of the list of status.
func TestRolloutRetryStopsAtRemainingProblems(t *testing.T) {
	t.Parallel()
	tier.Shard(t)
	w := newWorkstation(t)
	file, clusters := startFleetHosts(t, 2, 2)
	run := func(args ...string) string {
		out, _ := w.command(slices.Concat([]string{"-f", file}, args)...).CombinedOutput()
		return string(out)
	}
	apply := []string{"apply", "--yes", "--binary-dir", w.programs}
	mustContain(t, run(apply...), "2 of 2 clusters are verified")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	all, _, err := inventory.LoadAll(file, bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	host := all[0].Hosts[0]
	changed := regexp.MustCompile(`(?m)^cluster: .*\n`).ReplaceAllString(string(text), "${0}quota: 3GiB\n")
	listed := fmt.Sprintf("kubernetes: {saveKeys: false, apiservers: [{address: %s, ssh: {port: %d}}]}\n", host.Address, host.SSH.Port)
	changed = strings.Replace(changed, "quota:", listed+"quota:", 1)
	if err := os.WriteFile(file, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{ // a kube-apiserver that does not listen
		"../stat": "btime 4000000000\n", "comm": "kube-apiserver\n", "stat": "7 (x)" + strings.Repeat(" 0", 30),
		"cgroup": "0::/user.slice/session-1.scope\n", "status": "Uid:\t0\t0\t0\t0\n",
		"cmdline": "kube-apiserver\x00--secure-port=1\x00--etcd-servers=" + host.ClientURL(),
	} {
		path := clusters[0].Hosts[0].Path("/proc/7/" + name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	apply = append(apply, "--timeout", "10s")
	const stopped = "failed: fleet-0\nuntouched: fleet-1\n"
	mustContain(t, run(apply...), "KUBERNETES IS DOWN on fleet-0", stopped)
	for range 6 {
		run("exec", "--cluster", "fleet-0", "--", "true")
	}
	mustContain(t, run(apply...), stopped)
}
