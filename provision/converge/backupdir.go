package converge

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"muster/provision/desired"
	"muster/provision/engine"
	"muster/provision/preflight"
	"muster/provision/remote"
	"muster/provision/shellword"
)

// backupDirScript asks the kernel whether the user $2 may write to $1. A user that does not exist yet may get any
// free ID, so then only a directory of root gives an answer. It prints nothing if the answer is yes or unknown.
const backupDirScript = `setpriv --reuid=0 true 2>/dev/null || exit 0
owner=$(timeout 10 stat -L -c %u:%g -- "$1" 2>&1)
case $owner in *"No such file"*) echo missing; exit ;; esac
as="--reuid=$2 --regid=$3 --init-groups"
getent passwd "$2" >/dev/null || { [ "$owner" = 0:0 ] || exit 0; as="--reuid=65534 --regid=65534 --clear-groups"; }
timeout 10 setpriv $as sh -c '[ -w "$1" ] || echo denied' muster "$1" 2>/dev/null
true`

// checkBackupDir refuses to create a cluster whose members could not write their continuous backup.
func (s surveyor) checkBackupDir(ctx context.Context) error {
	backup := s.Cluster.Backup
	if backup == nil || !path.IsAbs(backup.To) || slices.ContainsFunc(s.Hosts, hasBegun) || len(s.Roster.Members) > 0 {
		return nil
	}
	answers := make([]string, len(s.Hosts))
	if err := s.On(s.Hosts, func(h *engine.Host) error {
		a := h.Want.Account
		result, err := h.Remote.Run(ctx, remote.Command{Label: "check the directory of the backup", Script: backupDirScript, Args: []string{backup.To, a.User, a.Group}})
		answers[slices.Index(s.Hosts, h)] = strings.TrimSpace(result.Stdout)
		return err
	}); err != nil {
		return err
	}
	found := &preflight.Error{}
	for i, h := range s.Hosts {
		switch user := h.Want.Account.User; answers[i] {
		case "missing":
			found.Add(h.Name, "the directory of the continuous backup does not exist: "+backup.To, "create it on a file system that all hosts mount, or correct backup.to")
		case "denied":
			found.Add(h.Name, fmt.Sprintf("the user %s may not write the continuous backup to %s", user, backup.To),
				"allow it; if only this cluster uses that directory: "+giveDirectory(h, backup.To))
		}
	}
	return found.OrNil()
}

// giveDirectory returns a command that makes the user of the member the owner, and creates that user as apply would.
func giveDirectory(h *engine.Host, dir string) string {
	a := h.Want.Account
	command := []string{"chown", a.User, dir}
	if !h.Facts.HasUser {
		group := "-U"
		if h.Facts.HasGroup {
			group = "-g " + a.Group
		}
		command = []string{"sh", "-c", fmt.Sprintf("useradd -rM %s -d %s -s %s -c %q %s && %s", group, shellword.Join(a.Home), a.Shell, desired.AccountComment, a.User, shellword.Join(command...))}
	}
	return shellword.Join(append([]string{"muster", "exec", h.Name, "--"}, command...)...)
}
