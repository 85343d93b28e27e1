package test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"muster/cmd/muster/internal/inventories"
	"muster/provision/inventory"
	"muster/provision/simulated"
)

// TestScreenOfUnreachableHosts expects the same screen with and without a bastion.
func TestScreenOfUnreachableHosts(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	w, dir := newWorkstation(t), t.TempDir()
	machines, err := simulated.StartCluster(simulated.ClusterOptions{Dir: dir, Hosts: 1})
	must(err)
	t.Cleanup(func() { must(machines.Close()) })
	var cluster inventory.Cluster
	text, err := os.ReadFile(machines.Inventory)
	must(err)
	must(yaml.Unmarshal(text, &cluster))
	gate := cluster.Hosts[0]
	cluster.Hosts = nil
	for i := range 3 { // nothing listens on these ports of the test's own address
		port := 3*i + 1
		cluster.Hosts = append(cluster.Hosts, inventory.Host{
			Name: fmt.Sprint("c", i), Address: gate.Address, SSH: inventory.SSH{Port: port},
			Server: inventory.Server{ClientPort: 2000 + port, PeerPort: 2001 + port, MetricsPort: 2002 + port},
		})
	}
	bastion := &inventory.SSH{Address: gate.Address, Port: gate.SSH.Port, HostKey: gate.SSH.HostKey}
	for _, cluster.SSH.Bastion = range []*inventory.SSH{nil, bastion} {
		text, err = yaml.Marshal(cluster)
		must(err)
		must(os.WriteFile(filepath.Join(dir, inventories.DefaultFile), text, 0o600))
		applied := w.onTerminal(t, dir, []string{"apply", "--binary-dir", w.programs})
		status := w.onTerminal(t, dir, []string{"status"})
		screen := "$ muster apply\n" + applied[max(0, strings.Index(applied, "error: ")):] +
			"$ muster status\n" + status[max(0, strings.Index(status, "UNKNOWN")):]
		// The length of the address decides where lines break.
		screen = regexp.MustCompile(`(?s)no SSH connection to.*?refused`).ReplaceAllStringFunc(screen, func(line string) string {
			return strings.ReplaceAll(strings.Join(strings.Fields(line), " "), gate.Address, "h")
		})
		golden(t, filepath.Join("testdata", "screens", "unreachable"), rowsOf(t, ofBusyMachine.ReplaceAllString(screen, "")))
	}
}
