package test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"muster/cmd/muster/internal/ui/errortext"
	"muster/kvserver/test/support/tier"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/simulated"
)

// unnamedSite has an inventory as the init of 0.9.0 wrote it, without names, for some of four hosts.
type unnamedSite struct {
	*workstation
	t        *testing.T
	machines *simulated.Cluster
	all      inventory.Cluster
	listed   []int
	noLedger bool
}

func newUnnamedSite(t *testing.T, noLedger bool) *unnamedSite {
	s := &unnamedSite{workstation: newWorkstation(t), t: t, noLedger: noLedger}
	var err error
	s.machines, err = simulated.StartCluster(simulated.ClusterOptions{Dir: t.TempDir(), Hosts: 4})
	s.check(err)
	t.Cleanup(func() { s.check(s.machines.Close()) })
	text, err := os.ReadFile(s.machines.Inventory)
	s.check(err)
	s.check(yaml.Unmarshal(text, &s.all))
	return s
}

func (s *unnamedSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *unnamedSite) list(machines ...int) {
	some := s.all
	some.Hosts, s.listed = nil, machines
	for _, i := range machines {
		h := s.all.Hosts[i]
		h.Name = ""
		some.Hosts = append(some.Hosts, h)
	}
	text, err := yaml.Marshal(some)
	s.check(err)
	s.check(os.WriteFile(s.machines.Inventory, text, 0o600))
}

// run returns the standard output, and fails for another exit code.
func (s *unnamedSite) run(code int, command string, args ...string) string {
	s.t.Helper()
	if s.noLedger {
		s.check(os.RemoveAll(filepath.Join(filepath.Dir(s.machines.Inventory), s.all.Name+"-backups", "ledger.json")))
	}
	cmd := s.command(slices.Concat(strings.Fields(command), []string{"-f", s.machines.Inventory}, args)...)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, _ := cmd.Output() // the exit code follows
	if got := cmd.ProcessState.ExitCode(); got != code {
		s.t.Fatalf("machines %v: %s exits with %d, want %d:\n%s%s", s.listed, command, got, code, out, &errs)
	}
	return string(out)
}

func (s *unnamedSite) apply() { s.run(errortext.ExitOK, "apply --yes", "--binary-dir", s.programs) }

// expect checks that machine N is controller-N for status and exec, and that clients can write. Machine 0 may be lost.
func (s *unnamedSite) expect(code int) (status provision.Status) {
	s.t.Helper()
	s.check(json.Unmarshal([]byte(s.run(code, "status -o json")), &status))
	if status.Verdict.Writes != "yes" {
		s.t.Errorf("machines %v: writes is %q: %+v", s.listed, status.Verdict.Writes, status.Findings)
	}
	for at, i := range s.listed {
		name := fmt.Sprint("controller-", i)
		if got := status.Members[at].Name; got != name {
			s.t.Errorf("machines %v: status calls machine %d %s", s.listed, i, got)
		}
		if i == 0 {
			continue
		}
		if got := s.run(errortext.ExitOK, "exec --raw", name, "--", "cat", "/etc/machine"); got != fmt.Sprintln(i) {
			s.t.Errorf("machines %v: exec %s runs on machine %s", s.listed, name, got)
		}
	}
	return status
}

func TestHostsKeepTheirNames(t *testing.T) {
	t.Parallel()
	tier.Shard(t)
	for name, noLedger := range map[string]bool{"with a ledger": false, "without": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newUnnamedSite(t, noLedger)
			s.list(0, 1, 2, 3)
			for i, h := range s.all.Hosts {
				s.run(errortext.ExitOK, "exec", h.Address, "--", fmt.Sprintf("echo %d >/etc/machine", i))
			}
			s.list(0, 1, 2)
			s.apply()

			s.check(s.machines.Hosts[0].Close())
			s.machines.Hosts[0] = nil
			s.expect(errortext.ExitFailed)

			s.list(1, 2)
			s.expect(errortext.ExitFailed) // the lost member is still one
			s.run(errortext.ExitUsage, "exec", "controller-0", "--", "true")
			s.run(errortext.ExitFailed, "certs renew")
			s.run(errortext.ExitOK, "certs renew --allow-problems")
			s.apply()
			s.expect(errortext.ExitOK)
			s.run(errortext.ExitOK, "certs renew --quiet")

			s.list(1, 2, 3)
			if spare := s.expect(errortext.ExitFailed).Members[2]; spare.Health != "empty" {
				t.Errorf("the new host is %s", spare.Health)
			}
			s.apply()
			s.expect(errortext.ExitOK)
			s.run(errortext.ExitOK, "certs renew --quiet")

			s.list(3, 2, 1)
			s.run(errortext.ExitOK, "plan", "--binary-dir", s.programs)
			s.run(errortext.ExitOK, "remove --yes", s.all.Hosts[2].Address)
			s.list(3, 1)
			s.expect(errortext.ExitOK)

			// Only the hosts know the names now.
			s.noLedger = true
			s.check(os.RemoveAll(filepath.Join(filepath.Dir(s.machines.Inventory), s.all.Name+"-pki")))
			s.run(errortext.ExitOK, "certs recover")
			s.expect(errortext.ExitOK)
		})
	}
}
