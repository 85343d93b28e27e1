package adoption

import (
	"context"
	"fmt"

	"muster/provision/engine"
	"muster/provision/observed"
	"muster/provision/remote"
	"muster/provision/runner"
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
const stopOldScript = `set -eu
unit=$1 manifest=$2 kept=$3 data=$4 database=$4/member/snap/db new=$5 sealed=$6
[ -e "$new" ] || new=/dev/null
if [ -n "$manifest" ]; then
	if [ -e "$manifest" ] && [ "$(sha256sum <"$manifest")" != "$(sha256sum <"$new")" ]; then
		keep() { mv -fT "$manifest" "$kept" && sync "$kept" && unit_end "$data" ${sealed:+2}; }
		unit_without_kubelet keep
	fi
else
	if [ -n "$sealed" ]; then
		systemctl stop --job-mode=ignore-dependencies --no-block "$unit"
		sleep 0.5
		pid=$(systemctl show -p MainPID --value "$unit")
		[ "$pid" = 0 ] || kill -9 "$pid" || :
	fi
	systemctl stop --job-mode=ignore-dependencies "$unit"
	systemctl reset-failed "$unit" 2>/dev/null || :
	linked=$(readlink "/etc/systemd/system/$unit") || :
	systemctl disable "$unit" 2>/dev/null
	[ -z "$linked" ] || { ln -sfn "$linked" "/etc/systemd/system/$unit" && systemctl daemon-reload; }
fi
case $(unit_facts | grep ^ActiveState=) in
*=active | *=activating | *=reloading) exit 0 ;;
esac
if [ -e "$database" ]; then
	flock -w 120 "$database" sh -c : || { echo "the old etcd still has $database open"; exit 1; }
fi
`

// startOldScript undoes it.
const startOldScript = `set -eu
unit=$1 manifest=$2 kept=$3
if [ -n "$manifest" ]; then
	if [ -e "$kept" ]; then
		put_back() { mv -fT "$kept" "$manifest" && sync "$manifest"; }
		unit_launch "$manifest" "$4" put_back
	fi
else
	systemctl enable "$unit" 2>/dev/null
	systemctl start --no-block "$unit"
fi
`

func stopOld(ctx context.Context, h *engine.Host, a observed.Adoption) error {
	sentence := "stopped and disabled " + a.Unit
	if a.Unit == "" {
		sentence = fmt.Sprintf("moved %s to %s, so that the kubelet stopped etcd", a.Manifest, a.Kept)
	}
	sealed := "sealed"
	if a.InPlace {
		sealed = ""
	}
	return h.ChangeByScript(ctx, sentence, remote.Command{
		Label: "stop the old etcd", Functions: runner.PodFunctions + runner.Functions(h.Want), Script: stopOldScript, Args: []string{a.Unit, a.Manifest, a.Kept, a.DataDir, h.Unit().Path, sealed},
	})
}

func startOld(ctx context.Context, h *engine.Host, a observed.Adoption) error {
	sentence := "started " + a.Unit + " again"
	if a.Unit == "" {
		sentence = fmt.Sprintf("moved %s back to %s, so that the kubelet starts etcd again", a.Kept, a.Manifest)
	}
	return h.ChangeByScript(ctx, sentence, remote.Command{
		Label: "start the old etcd again", Functions: runner.PodFunctions, Script: startOldScript, Args: []string{a.Unit, a.Manifest, a.Kept, a.DataDir},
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
		Label: "stop " + unit, Functions: runner.Functions(h.Want), Script: `unit_stop 2>/dev/null; unit_disable 2>/dev/null; rm -f ` + h.Want.Paths.RestartMark,
	})
}
