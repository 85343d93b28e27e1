package converge

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strings"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/supervisor"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/service"
	"muster/provision/remote"
)

// keepScript keeps the files that are about to be replaced, each beside the new
// one. What an earlier run kept and did not come to use is older than what is
// there now, unless that run was cut off before the restart ($1).
//
//go:embed scripts/keep.sh
var keepScript string

// bringBackScript puts back what was kept; it says what. Its arguments are
// triples of path, owner and mode.
//
//go:embed scripts/bringback.sh
var bringBackScript string

const forgetScript = `for path in "$@"; do
	rm -f "${path%/*}/.muster-old-${path##*/}"
done`

// keepOld keeps what the running member uses until the new has proved itself.
func keepOld(ctx context.Context, h *engine.Host) error {
	pending := "done"
	if h.Facts.RestartPending {
		pending = "pending"
	}
	_, err := h.Remote.Run(ctx, remote.Command{
		Label: "back up the files to replace", Script: keepScript, Args: append([]string{pending}, h.Unit().RestartOn...),
	})
	return err
}

func forgetOld(ctx context.Context, h *engine.Host) error {
	_, err := h.Remote.Run(ctx, remote.Command{Label: "remove the backup of the replaced files", Script: forgetScript, Args: h.Unit().RestartOn})
	return err
}

// RolledBackError is a canary that did not come back with what is new, or a member beside which Kubernetes did not.
type RolledBackError struct {
	Host  string
	Cause error
	// Journal is what the member said meanwhile, oldest line first.
	Journal []string
	// Restored are the paths that are as before; Healthy says that the member
	// runs with them.
	Restored []string
	Healthy  bool
	// PeerURL is the new one, if it could not be taken out of the member list again.
	PeerURL string

	// later reports that other members were changed before.
	later bool
	// stillLost is a part of Kubernetes that is not known to work with the old files either.
	stillLost error
}

func (e *RolledBackError) Error() string {
	state := "it was rolled back and is running"
	switch {
	case len(e.Restored) == 0:
		state = "there was nothing to roll back"
	case !e.Healthy:
		state = "it was rolled back, but is not ready with the old files either"
	case e.stillLost != nil:
		state = "it was rolled back and is running, but that has not helped (" + e.stillLost.Error() + ")"
	}
	if e.PeerURL != "" {
		state += ", but the member list still has its new peer URL " + e.PeerURL
	}
	if e.later {
		return fmt.Sprintf("%v; the member on %s: %s; the members before it keep the change", e.Cause, e.Host, state)
	}
	return fmt.Sprintf("%v; %s was the first member to be changed: %s; no other member was changed", e.Cause, e.Host, state)
}

func (e *RolledBackError) Unwrap() error { return e.Cause }

// Hint says what to do about it.
func (e *RolledBackError) Hint() string {
	switch lost := new(kube.LostError); {
	case !e.Healthy || e.PeerURL != "":
	case e.stillLost != nil:
		return "run muster status, which names the cause and the repair"
	case errors.As(e.Cause, &lost):
		return lost.Hint()
	default:
		return "the cluster runs as before; correct the flags or the binary in the inventory and run the same command again"
	}
	return "run muster status, and muster logs " + e.Host + " to see why the member is not ready; the other members run as before"
}

// rollback is the state of a host before its restart.
type rollback struct {
	// was is where its member answered.
	was     desired.Member
	working kube.Working
	first   bool
}

// rollBack restores the old files of a member, and returns the cause.
func (s *Roller) rollBack(ctx context.Context, c *membership.Clients, h *engine.Host, to rollback, cause error) error {
	failure, was := &RolledBackError{Host: h.Name, Cause: cause, later: !to.first}, to.was
	if !errors.As(cause, new(*kube.LostError)) { // that one quotes the log which has the reason
		failure.Journal = service.Journal(ctx, h)
	}
	// The member needs its former entry to catch up, and a single member must run to change that entry.
	announce := func() {
		if was.PeerURL != h.Want.Member.PeerURL {
			if failure.PeerURL = h.Want.Member.PeerURL; c.Retract(ctx, h, was.PeerURL) == nil {
				failure.PeerURL = ""
			}
		}
	}
	announce()
	args := []string{}
	for _, path := range h.Unit().RestartOn {
		if have, ok := h.Facts.Files[path]; ok {
			args = append(args, path, have.Owner+":"+have.Group, fmt.Sprintf("%04o", have.Mode))
		}
	}
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "roll back the replaced files", Functions: supervisor.Functions(h.Want), Script: bringBackScript, Args: args,
	})
	if err != nil {
		return errors.Join(failure, err)
	}
	failure.Restored = strings.Fields(result.Stdout)
	if len(failure.Restored) == 0 {
		return failure
	}
	for _, path := range failure.Restored {
		h.Changed("restored the old " + path)
	}
	if err := service.Restart(ctx, h); err != nil {
		return errors.Join(failure, err)
	}
	h.Serving = was
	failure.Healthy = s.members.Ready.Await(ctx, h) == nil
	announce()
	if failure.Healthy {
		failure.stillLost = to.working.Afresh().Await(ctx)
	}
	return failure
}
