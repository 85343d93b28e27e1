package install

import (
	"context"

	"muster/provision/internal/engine"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Backup installs the timer that saves snapshots on the host, or removes it.
func Backup(ctx context.Context, h *engine.Host) error {
	if err := RemoveBackup(ctx, h, h.Take(plan.RemoveBackupUnit)); err != nil {
		return err
	}
	for _, c := range h.Take(plan.WriteBackupUnit) {
		if err := writeUnit(ctx, h, file(h.Want.Backup.Files, c.Name)); err != nil {
			return err
		}
	}
	for range h.Take(plan.StartBackupTimer) {
		err := h.ChangeByScript(ctx, "started "+h.Want.Paths.BackupTimer, remote.Command{
			Label:  "start " + h.Want.Paths.BackupTimer,
			Script: `systemctl daemon-reload && systemctl enable "$1" && systemctl restart "$1"`, Args: []string{h.Want.Paths.BackupTimer},
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// RemoveBackup stops the timer and removes its units. Snapshots that were saved stay.
func RemoveBackup(ctx context.Context, h *engine.Host, units []plan.Change) error {
	if len(units) == 0 {
		return nil
	}
	args, sentences := []string{h.Want.Paths.BackupTimer, h.Want.Paths.SendService}, []string{}
	for _, c := range units {
		args, sentences = append(args, c.Name), append(sentences, "removed "+c.Name)
	}
	return h.ChangeTogether(ctx, sentences, func(ctx context.Context) error {
		_, err := h.Remote.Run(ctx, remote.Command{
			Label: "remove " + h.Want.Paths.BackupTimer,
			Script: `timer=$1 send=$2
shift 2
if [ -e "/etc/systemd/system/$timer" ]; then
	systemctl stop "$timer"
	systemctl disable "$timer"
	systemctl stop "${timer%.timer}.service" || true # it may wait for its next attempt
fi
[ ! -e "/etc/systemd/system/$send" ] || systemctl stop "$send"
rm -f -- "$@"
systemctl daemon-reload`,
			Args: args,
		})
		return err
	})
}
