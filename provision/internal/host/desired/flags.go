package desired

import (
	"maps"
	"strings"

	"muster/provision/inventory"
	"muster/provision/inventory/serverflag"
	"muster/templates"
)

// renamedFlag has the spellings of a flag for etcd 3.6 and later, and before.
type renamedFlag struct{ now, before templates.Argument }

const gatesFlag, corruptionGate = "feature-gates", "InitialCorruptCheck"

// renamedFlags are those that kubeadm sets, and only a pod gets them. etcd's check at the start has no majority rule,
// so one corrupt member keeps the healthy ones from starting.
var renamedFlags = []renamedFlag{{
	templates.Argument{Flag: gatesFlag, Value: corruptionGate + "=true"},
	templates.Argument{Flag: "experimental-initial-corrupt-check", Value: "true"},
}, {
	templates.Argument{Flag: "watch-progress-notify-interval", Value: "5s"},
	templates.Argument{Flag: "experimental-watch-progress-notify-interval", Value: "5s"},
}}

// defaultCompaction is how much history an etcd keeps. musterd needs no such time, because it compacts near the quota.
const defaultCompaction = "8h"

// withCompaction gives an etcd the default compaction. An adopted one has clients that may read older revisions.
func withCompaction(h inventory.Host, adopted bool) inventory.Host {
	if _, hasMode := h.Server.Flags["auto-compaction-mode"]; h.Server.Binary == "" || adopted || hasMode { // a mode may count revisions
		return h
	}
	flags := map[string]string{serverflag.Compaction: defaultCompaction}
	maps.Copy(flags, h.Server.Flags)
	h.Server.Flags = flags
	return h
}

// withKubeadmFlags returns the flags of the inventory, and those of kubeadm on which it is silent.
func withKubeadmFlags(h inventory.Host, experimental bool) map[string]string {
	flags := map[string]string{}
	maps.Copy(flags, h.Server.Flags)
	for _, f := range renamedFlags {
		value, hasNew := flags[f.now.Flag]
		_, hasOld := flags[f.before.Flag]
		switch {
		case h.Server.Binary != "" && hasOld: // etcd 3.6 refuses both spellings together
		case f.now.Flag == gatesFlag && value != "" && !strings.Contains(value, corruptionGate):
			flags[gatesFlag] = value + "," + f.now.Value
		case hasNew:
		case experimental:
			flags[f.before.Flag] = f.before.Value
		default:
			flags[f.now.Flag] = f.now.Value
		}
	}
	return flags
}

func (k Known) hasExperimentalFlags(h inventory.Host) bool {
	if experimental, asked := k.ExperimentalFlags[h.Name]; asked {
		return experimental
	}
	manifest := k.Manifests[h.Name]
	for _, f := range renamedFlags {
		if _, listed := h.Server.Flags[f.before.Flag]; h.Server.Binary != "" && !listed && strings.Contains(manifest, "--"+f.before.Flag+"=") {
			return true
		}
	}
	return false
}
