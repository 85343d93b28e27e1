package oldetcd

import (
	"context"

	"muster/provision/internal/engine"
	"muster/provision/remote"
)

// OldDataGuard returns the drop-in that keeps an old unit from starting. Installers and packages replace
// only the unit, and other units may want it at boot.
func OldDataGuard(unit string) string { return "/etc/systemd/system/" + unit + ".d/muster.conf" }

const guardScript = `set -eu
mkdir -p "${2%/*}"
printf '%s\n' '# Written by muster, whose member has replaced this etcd.' '[Unit]' "ConditionPathExists=!$3" >"$2"
chmod 0644 "$2"
sync "$2"
systemctl daemon-reload
`

// GuardOldData lets a unit start only while muster's member is disabled. The undo of every release disables
// that member first.
func GuardOldData(ctx context.Context, h *engine.Host, unit string) error {
	return h.ChangeByScript(ctx, "wrote "+OldDataGuard(unit)+", so that the old etcd cannot start beside the new member", guardCommand(h, unit))
}

func guardCommand(h *engine.Host, unit string) remote.Command {
	enabled := "/etc/systemd/system/multi-user.target.wants/" + h.Unit().Name
	if h.Unit().IsPod() {
		enabled = h.Unit().Path
	}
	return remote.Command{Label: "keep " + unit + " from starting", Script: guardScript, Args: []string{unit, OldDataGuard(unit), enabled}}
}
