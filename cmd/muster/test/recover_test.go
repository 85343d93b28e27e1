package test

import (
	"fmt"
	"path/filepath"
	"testing"
)

// killedRecovering kills runs that rebuild a cluster from its last member. The next run
// completes it: every write that the member had is there, and no copy of the data is deleted.
func (w *workstation) killedRecovering(t *testing.T) {
	random := w.random(t)
	c := simulatedCluster(t)
	w.mustApply(t, c.Inventory)
	rebuild := []string{"recover", "--yes-lose-writes", "practice", "-f", c.Inventory, "--binary-dir", w.programs}
	total := 60
	for i := range (*kills + 29) / 30 {
		l := loadOf(t, c)
		l.Await(190)
		l.Stop()
		last := c.Hosts[i%3]
		l.client.SetEndpoints(fmt.Sprintf("https://%s:%d", last.Address(), last.Ports().Client))
		l.MustBeIn(l.client) // the last member has them all
		for _, h := range c.Hosts {
			script := "systemctl stop musterd.service"
			if h != last {
				script += " && rm -rf /var/lib/muster"
			}
			if out, status := h.Console(t.Context(), script); status != 0 {
				t.Fatal(out)
			}
		}
		total = w.killSomewhere(t, random, 0, total, rebuild...)
		if out, err := w.command(rebuild...).CombinedOutput(); err != nil { // unless the killed run had completed it
			t.Logf("%v\n%s", err, out)
		}
		w.mustRest(t, c.Inventory)
		l.MustBeIn(l.client)
		kept, err := filepath.Glob(last.Path("/var/lib") + "/muster.before-restore-*/member.json")
		if err != nil || len(kept) == 0 {
			t.Errorf("%s has not kept its old data: %v", last.Name(), err)
		}
	}
}
