package install

import (
	"context"

	"muster/provision/desired"
	"muster/provision/engine"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Account creates the group and the system user that the server runs as.
func Account(ctx context.Context, h *engine.Host) error {
	a := h.Want.Account
	var changes []engine.Scripted
	for _, c := range h.Take(plan.CreateGroup, plan.CreateUser) {
		command := remote.Command{Label: "create the group " + a.Group, Script: `groupadd --system "$1"`, Args: []string{a.Group}}
		if c.Task == plan.CreateUser {
			command = remote.Command{
				Label:  "create the user " + a.User,
				Script: `useradd --system --gid "$2" --home-dir "$3" --no-create-home --shell "$4" --comment "$5" "$1"`,
				Args:   []string{a.User, a.Group, a.Home, a.Shell, desired.AccountComment},
			}
		}
		changes = append(changes, engine.Scripted{Sentence: "created the " + c.Name, Command: command})
	}
	return h.ChangeByScripts(ctx, changes)
}
