package install

import (
	"context"
	"slices"
	"strconv"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/plan"
	"muster/provision/remote"
)

// CreateSharedAccount returns the step that creates the planned accounts, with the same IDs on all hosts of a run.
// An account that exists keeps its own.
func CreateSharedAccount(r *engine.Run) func(context.Context, *engine.Host) error {
	choice := &idChoice{run: r}
	return func(ctx context.Context, h *engine.Host) error {
		if !slices.ContainsFunc(h.Planned, func(c plan.Change) bool { return c.Task == plan.CreateGroup || c.Task == plan.CreateUser }) {
			return nil
		}
		chosen, err := choice.choose(ctx, h)
		if err != nil {
			return err
		}
		return create(ctx, h, chosen)
	}
}

// The scripts leave the choice to the host if it has given the ID to another account.
const (
	groupScript = `id=; [ "$2" = 0 ] || getent group "$2" >/dev/null || id="--gid $2"
groupadd --system $id "$1"`
	userScript = `id=; [ "$6" = 0 ] || getent passwd "$6" >/dev/null || id="--uid $6"
useradd --system $id --gid "$2" --home-dir "$3" --no-create-home --shell "$4" --comment "$5" "$1"`
)

func create(ctx context.Context, h *engine.Host, id ids) error {
	a := h.Want.Account
	var changes []engine.Scripted
	for _, c := range h.Take(plan.CreateGroup, plan.CreateUser) {
		command := remote.Command{Label: "create the group " + a.Group, Script: groupScript, Args: []string{a.Group, strconv.Itoa(id.group)}}
		if c.Task == plan.CreateUser {
			command = remote.Command{
				Label: "create the user " + a.User, Script: userScript,
				Args: []string{a.User, a.Group, a.Home, a.Shell, desired.AccountComment, strconv.Itoa(id.user)},
			}
		}
		changes = append(changes, engine.Scripted{Sentence: "created the " + c.Name, Command: command})
	}
	return h.ChangeByScripts(ctx, changes)
}
