package question

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"muster/provision"
	"muster/provision/inventory"
)

// Adopt is the form of an adoption, and of its undo.
func Adopt(c *inventory.Cluster, t provision.Takeover, dropsV2 bool) Form {
	f := Form{
		Title: fmt.Sprintf("Move %s to %s (%s, data in %s)", c.Name, t.Server, t.Unit, t.DataDir), Hosts: c.Hosts,
		Lost:  []string{"no write"},
		Pause: "until all data is moved and verified", After: allWork(c),
		Undo: "muster adopt --undo, which keeps all later writes",
	}
	if t.PauseSeconds > 0 {
		f.Pause = fmt.Sprintf("about %.0f s", t.PauseSeconds)
	}
	if dropsV2 && !t.InPlace {
		f.Lost[0] = "no write of the v3 API"
	}
	if len(t.Dropped) > 0 {
		f.Lost[0] += ", but these flags: " + strings.Join(slices.Sorted(maps.Keys(t.Dropped)), ", ")
	}
	if t.Kubeadm != "" {
		f.Notes = []string{"the ConfigMap kubeadm-config changes: " + t.Kubeadm}
	}
	switch {
	case t.Returns:
		f.Title, f.Undo = fmt.Sprintf("Return %s to its old members", c.Name), "muster adopt"
	case t.InPlace:
		f.Title, f.Pause = fmt.Sprintf("Adopt %s, which keeps running etcd (%s)", c.Name, t.Unit), restartPause(len(c.Hosts))
		if slices.ContainsFunc(t.Hosts, func(h provision.TakeoverHost) bool { return h.Installer != string(provision.InstallerKubeadm) }) {
			f.Undo = "none once the adoption has ended"
		}
	}
	return f
}
