package olddata

import (
	"context"
	"strings"

	"muster/provision/engine"
	"muster/provision/found"
	"muster/provision/remote"
)

// KubesprayAdvice says how to keep kubespray from installing etcd again. Its playbooks set
// etcd_cluster_setup themselves, so its inventory cannot.
const KubesprayAdvice = `run kubespray with --skip-tags=etcd, or with -e '{"etcd_cluster_setup": false}' if it must create certificates for new nodes`

// UnitGuard is the drop-in that keeps the old unit from starting. kubespray replaces only the unit.
const UnitGuard = found.UnitPath + ".d/muster.conf"

// unitScript leaves out a unit that runs another etcd than the member with the peer URL $2.
const unitScript = `[ -e ` + found.UnitPath + ` ] && grep -qsF "$2" /etc/etcd.env || exit 0
case $(systemctl is-enabled "$1" 2>/dev/null)/$(systemctl is-active "$1" 2>/dev/null) in
enabled/* | */active | */activating) echo "kubespray, or somebody else, has enabled or started $1 again" ;;
*) [ -e ` + UnitGuard + ` ] || echo "the next run of kubespray can start $1 beside the member" ;;
esac`

const guardScript = `set -eu
mkdir -p "${2%/*}"
printf '%s\n' '# Written by muster, whose member has replaced this etcd.' '[Unit]' "ConditionPathExists=!$3" >"$2"
chmod 0644 "$2"
sync "$2"
systemctl daemon-reload
systemctl disable --now "$1"`

// UnitProblem says how kubespray's unit endangers the member; empty if it does not.
func UnitProblem(ctx context.Context, h *engine.Host) (string, error) {
	old := h.Facts.Adoption
	if !old.Done || old.Returning != "" || old.Installer != string(found.Kubespray) {
		return "", nil
	}
	result, err := h.Remote.Run(ctx, remote.Command{Label: "look at " + old.Unit, Script: unitScript, Args: []string{old.Unit, h.Want.Member.PeerURL}})
	return strings.TrimSpace(result.Stdout), err
}

// guardUnit lets the unit start only while muster's member is disabled. The undo of every release
// disables that member first.
func guardUnit(ctx context.Context, h *engine.Host) error {
	if problem, err := UnitProblem(ctx, h); problem == "" || err != nil {
		return err
	}
	unit, enabled := h.Facts.Adoption.Unit, "/etc/systemd/system/multi-user.target.wants/"+h.Unit().Name
	if h.Unit().IsPod() {
		enabled = h.Unit().Path
	}
	return h.ChangeByScript(ctx, "disabled "+unit+" and wrote "+UnitGuard+", so that kubespray cannot start it", remote.Command{
		Label: "keep " + unit + " from starting", Script: guardScript, Args: []string{unit, UnitGuard, enabled},
	})
}
