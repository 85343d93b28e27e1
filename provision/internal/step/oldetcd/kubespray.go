package oldetcd

import (
	"cmp"
	"context"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// KubesprayAdvice says how to keep kubespray from installing etcd again. Its playbooks set
// etcd_cluster_setup themselves, so its inventory cannot.
const KubesprayAdvice = `run kubespray with --skip-tags=etcd, or with -e '{"etcd_cluster_setup": false}' if it must create certificates for new nodes`

// unitScript leaves out a unit that runs another etcd than the member with the peer URL $2.
const unitScript = `section problem
[ -e ` + UnitPath + ` ] && [ -e /etc/etcd.env ] && search -qF "$2" /etc/etcd.env || exit 0
case $(answers 1,4 systemctl is-enabled "$1")/$(answers 3,4 systemctl is-active "$1") in
enabled/* | */active | */activating) echo "kubespray, or somebody else, has enabled or started $1 again" ;;
*) [ -e "$3" ] || echo "the next run of kubespray can start $1 beside the member" ;;
esac`

// OldUnitProblem says how kubespray's unit endangers the member; empty if it does not.
func OldUnitProblem(ctx context.Context, h *engine.Host) (string, error) {
	old := h.Facts.Adoption
	if !old.Done || old.Returning != "" || old.Installer != string(Kubespray) {
		return "", nil
	}
	sections, err := query.All(ctx, h.Remote, remote.Command{
		Label: "look at " + old.Unit, Script: unitScript,
		Args: []string{old.Unit, cmp.Or(old.PeerURL, h.Want.Member.PeerURL), OldDataGuard(old.Unit)},
	})
	return sections.Get("problem").Text(), err
}

// guardUnit corrects a UnitProblem.
func guardUnit(ctx context.Context, h *engine.Host) error {
	if problem, err := OldUnitProblem(ctx, h); problem == "" || err != nil {
		return err
	}
	unit := h.Facts.Adoption.Unit
	command := guardCommand(h, unit)
	command.Script += `systemctl disable "$1" && systemctl stop --job-mode=ignore-dependencies "$1"`
	return h.ChangeByScript(ctx, "disabled "+unit+" and wrote "+OldDataGuard(unit)+", so that kubespray cannot start it", command)
}
