package adoption

import (
	"context"
	_ "embed"
	"fmt"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/supervisor"
	"muster/provision/remote"
)

// keptManifest is where the manifest of an etcd that is taken over stays: out
// of the directory that the kubelet reads, on the same file system.
const keptManifest = "/etc/kubernetes/etcd.yaml.before-muster"

// stopOldScript stops and disables the old etcd, and waits until its
// process is gone: that holds a lock on its database. Where an earlier run has
// come to starting the new member, that one may hold the lock, and its manifest
// ($5) be where the old one's was.
//
// etcd waits 7 s or more for the watches of a kube-apiserver to end, and its leader for a
// successor. A sealed member ($6) has no write to finish, so it is killed after a moment.
//
// Units that require the old one keep running. To disable a unit that is a link removes that link.
//
//go:embed scripts/stopold.sh
var stopOldScript string

// startOldScript undoes it.
//
//go:embed scripts/startold.sh
var startOldScript string

func stopOld(ctx context.Context, h *engine.Host, a actual.Adoption) error {
	sentence := "stopped and disabled " + a.Unit
	if a.Unit == "" {
		sentence = fmt.Sprintf("moved %s to %s, so that the kubelet stopped etcd", a.Manifest, a.Kept)
	}
	sealed := "sealed"
	if a.InPlace {
		sealed = ""
	}
	return h.ChangeByScript(ctx, sentence, remote.Command{
		Label: "stop the old etcd", Functions: supervisor.PodFunctions + supervisor.Functions(h.Want), Script: stopOldScript,
		Args: []string{a.Unit, a.Manifest, a.Kept, a.DataDir, h.Unit().Path, sealed},
	})
}

func startOld(ctx context.Context, h *engine.Host, a actual.Adoption) error {
	sentence := "started " + a.Unit + " again"
	if a.Unit == "" {
		sentence = fmt.Sprintf("moved %s back to %s, so that the kubelet starts etcd again", a.Kept, a.Manifest)
	}
	return h.ChangeByScript(ctx, sentence, remote.Command{
		Label: "start the old etcd again", Functions: supervisor.PodFunctions, Script: startOldScript,
		Args: []string{a.Unit, a.Manifest, a.Kept, a.DataDir},
	})
}

// changeDataOwner gives the data directory and all that is in it to an owner.
func changeDataOwner(ctx context.Context, h *engine.Host, dir, owner string) error {
	return h.ChangeByScript(ctx, fmt.Sprintf("changed the owner of %s to %s", dir, owner), remote.Command{
		Label: "change the owner of the data to " + owner, Script: `chown -R "$2" "$1" && chmod 0700 "$1"`, Args: []string{dir, owner},
	})
}

// stopNew stops and disables the new member.
func stopNew(ctx context.Context, h *engine.Host) error {
	unit := h.Unit().Title()
	return h.ChangeByScript(ctx, "stopped and disabled "+unit, remote.Command{
		Label: "stop " + unit, Functions: supervisor.Functions(h.Want),
		Script: `unit_stop 2>/dev/null; unit_disable 2>/dev/null; rm -f ` + h.Want.Paths.RestartMark,
	})
}
