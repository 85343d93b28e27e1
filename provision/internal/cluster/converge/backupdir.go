package converge

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"muster/provision/base/section"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/query"
	"muster/provision/internal/step/preflight"
	"muster/provision/remote"
	"muster/templates/shellword"
)

// backupDirScript asks the kernel whether the user $2 may write to $1. A user that does not exist yet may get any
// free ID, so then only a directory of root gives an answer. A setpriv that cannot change the user, as BusyBox's, gives none.
const backupDirScript = `setpriv --reuid=0 true 2>/dev/null || exit 0
section users; must cut -d: -f1,3 /etc/passwd
section owner; owner=$(if_exists timeout 10 stat -L -c %u:%g -- "$1") || { section missing; exit 0; }
as="--reuid=$2 --regid=$3 --init-groups"
answers 2 getent passwd "$2" >/dev/null || { [ "$owner" = 0:0 ] || exit 0; as="--reuid=65534 --regid=65534 --clear-groups"; }
answers 1 timeout 10 setpriv $as sh -c '[ -w "$1" ]' muster "$1" || section denied`

// checkBackupDir refuses to create a cluster whose members could not write their continuous backup.
func (s *Checks) checkBackupDir(ctx context.Context) error {
	backup := s.Cluster.Backup
	if backup == nil || !path.IsAbs(backup.To) || slices.ContainsFunc(s.Hosts, hasBegun) || len(s.observer.Roster.Members) > 0 {
		return nil
	}
	answers := make([]section.List, len(s.Hosts))
	if err := s.On(s.Hosts, func(h *engine.Host) error {
		a := h.Want.Account
		result, err := query.Run(ctx, h.Remote, remote.Command{
			Label: "check the directory of the backup", Script: backupDirScript, Args: []string{backup.To, a.User, a.Group},
		})
		if unread := result.Err(); unread != nil { // a file server may give root no rights; the members try it themselves
			h.Warn(fmt.Sprintf("it is not known whether the user %s may write to %s: %v", a.User, backup.To, unread))
			return nil
		}
		answers[slices.Index(s.Hosts, h)] = result.List
		return err
	}); err != nil {
		return err
	}
	found := &preflight.Error{}
	user := s.Hosts[0].Want.Account.User
	var users []string
	for _, answer := range answers {
		users = append(users, answer.Get("users").Lines()...)
	}
	ids, free := userIDs(users, user)
	for i, h := range s.Hosts {
		switch {
		case answers[i].Has("missing"):
			found.Add(h.Name, "the directory of the continuous backup does not exist: "+backup.To, "create it on a file system that all hosts mount, or correct backup.to")
		case !answers[i].Has("denied"):
		case len(ids) > 1:
			found.Add(h.Name, fmt.Sprintf("the user %s may not write the continuous backup to %s, and has different IDs on the hosts: %s", user, backup.To, strings.Join(ids, ", ")),
				fmt.Sprintf("give that user the same ID on all hosts (%s is free), and make it the owner of the directory", free))
		default:
			found.Add(h.Name, fmt.Sprintf("the user %s may not write the continuous backup to %s", user, backup.To),
				"allow it; if only this cluster uses that directory: "+giveDirectory(h, backup.To, append(ids, free)[0]))
		}
	}
	return found.OrNil()
}

// userIDs takes NAME:ID of the users of all hosts. It returns the IDs of one user, and the ID of a system user that is free everywhere.
func userIDs(entries []string, user string) (ids []string, free string) {
	taken := map[string]bool{}
	for _, entry := range entries {
		name, id, _ := strings.Cut(entry, ":")
		taken[id] = true
		if name == user && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	id := 999
	for taken[strconv.Itoa(id)] {
		id--
	}
	return ids, strconv.Itoa(id)
}

// giveDirectory returns a command that makes the user of the member the owner, and creates that user as apply would.
func giveDirectory(h *engine.Host, dir, id string) string {
	a := h.Want.Account
	command := []string{"chown", a.User, dir}
	if !h.Facts.HasUser {
		group := "-U"
		if h.Facts.HasGroup {
			group = "-g " + a.Group
		}
		command = []string{"sh", "-c", fmt.Sprintf("useradd -rM -u %s %s -d %s -s %s -c %q %s && %s", id, group, shellword.Join(a.Home), a.Shell, desired.AccountComment, a.User, shellword.Join(command...))}
	}
	return shellword.Join(append([]string{"muster", "exec", h.Name, "--"}, command...)...)
}
