package remoteexec

import (
	"context"
	"errors"
	"slices"
	"time"

	"muster/provision/internal/engine"
	"muster/provision/internal/step/kube"
)

// undoLimit bounds the uncordon after an interrupted drain.
const undoLimit = 15 * time.Second

// findNodes fails before any change if a machine with a kubelet cannot be drained.
func (r *Rolling) findNodes(ctx context.Context) error {
	r.nodes = map[*engine.Host]kube.Node{}
	for _, machine := range r.left {
		node, err := kube.FindNode(ctx, r.all[0].Run, machine)
		switch {
		case errors.Is(err, kube.ErrNoKubelet):
			machine.Note("runs no kubelet, so there is nothing to drain")
		case err != nil:
			return engine.OnHost(machine.Name, err)
		default:
			r.nodes[machine] = node
		}
	}
	return nil
}

// uncordonFinished is for the run with the remaining hosts. The run before it may have stopped while it waited for a node.
func (r *Rolling) uncordonFinished(ctx context.Context) {
	if len(r.nodes) == 0 {
		return
	}
	for _, machine := range kube.Machines(r.all[0].Run) {
		if slices.Contains(r.left, machine) || isLost(machine) {
			continue
		}
		node, err := kube.FindNode(ctx, r.all[0].Run, machine)
		if err == nil {
			err = node.UncordonIfReady(ctx)
		}
		if err != nil {
			r.all[0].Log.Info("a node outside this run stays as it is", "host", machine.Name, "error", err)
		}
	}
}

// takeDrained is take with the checks before it, and with the drain of a node around it.
func (t *turn) takeDrained(ctx context.Context, position string) (err error) {
	if t.working, err = t.prepare(ctx, t.machine); err != nil {
		return err
	}
	node, drains := t.nodes[t.machine]
	if drains {
		if err := t.drain(ctx, node); err != nil {
			return err
		}
	}
	t.machine.Note("running the command (" + position + ")")
	if err = t.take(ctx); !drains {
		return err
	}
	if err == nil {
		err = node.UncordonWhenReady(ctx, t.how.ReturnTimeout)
	}
	if err != nil {
		warnOfCordon(t.machine, node)
	}
	return err
}

// drain leaves the node as it was if the command cannot follow.
func (t *turn) drain(ctx context.Context, node kube.Node) (err error) {
	if err = node.Drain(ctx, t.how.ReturnTimeout); err == nil {
		t.working, err = t.prepare(ctx, t.machine) // a drain can take minutes, in which another member may have failed
	}
	if err == nil {
		return nil
	}
	undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoLimit)
	defer cancel()
	if node.Uncordon(undo) != nil {
		warnOfCordon(t.machine, node)
	}
	return err
}

func warnOfCordon(machine *engine.Host, node kube.Node) {
	machine.Warn("the node stays cordoned until the next exec --rolling --drain, or until you run kubectl uncordon " + node.Name)
}
