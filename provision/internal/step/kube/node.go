package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/base/clock"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/remote"
)

// fieldManager owns spec.unschedulable of a node that muster has cordoned. Kubernetes forgets that at any uncordon,
// so a later run can tell the cordon of an interrupted one from that of a person.
const fieldManager = "muster-drain"

const (
	// kubectlLimit bounds one request.
	kubectlLimit = "--request-timeout=20s"
	nodePoll     = 2 * time.Second
)

// ErrNoKubelet is returned for a machine that is no node of Kubernetes.
var ErrNoKubelet = errors.New("the machine runs no kubelet")

// Node is a machine as Kubernetes knows it.
type Node struct {
	Name    string
	machine *engine.Host
	// admin has kubectl and admin.conf.
	admin *engine.Host
}

// FindNode returns the node of a machine, after it has made sure that kubectl can read it.
func FindNode(ctx context.Context, r *engine.Run, machine *engine.Host) (Node, error) {
	const byHand = "omit --drain, and drain the node yourself"
	kubelet, err := collector.ReadKubelet(ctx, machine.Remote)
	switch {
	case err != nil:
		return Node{}, err
	case kubelet.Node == "" && !kubelet.Active:
		return Node{}, ErrNoKubelet
	case kubelet.Node == "":
		return Node{}, hint.Add(fmt.Errorf("the name of the node is unknown: %s is missing", collector.KubeletCertificate), byHand)
	}
	n := Node{Name: kubelet.Node, machine: machine}
	var first error
	for _, n.admin = range append([]*engine.Host{machine}, Machines(r)...) {
		if err = Connect(ctx, r, n.admin); err == nil {
			_, err = n.read(ctx)
		}
		if err == nil {
			return n, nil
		}
		if first == nil {
			first = err
		}
	}
	return Node{}, hint.Add(first, "a control-plane node of the inventory needs kubectl and a valid "+adminConf+"; otherwise "+byHand)
}

func (n Node) kubectl(label string, args ...string) remote.Command {
	return remote.Command{Label: label, Script: `kubectl --kubeconfig ` + adminConf + ` "$@"`, Args: append(args, "--", n.Name), OfUser: true}
}

// nodeState has the fields of a Node object that muster reads.
type nodeState struct {
	Metadata struct{ ManagedFields []managedFields }
	Spec     struct{ Unschedulable bool }
	Status   struct {
		Conditions []condition
		NodeInfo   struct{ BootID string }
	}
}

type (
	managedFields struct{ Manager string }
	condition     struct{ Type, Status string }
)

func (s nodeState) isCordonedByMuster() bool {
	return s.Spec.Unschedulable && slices.Contains(s.Metadata.ManagedFields, managedFields{fieldManager})
}

func (n Node) read(ctx context.Context) (state nodeState, err error) {
	result, err := n.admin.Remote.Run(ctx, n.kubectl("read the node", "get", "node", kubectlLimit, "--show-managed-fields", "--output=json"))
	if err != nil {
		return state, err
	}
	if err := json.Unmarshal([]byte(result.Stdout), &state); err != nil {
		return state, fmt.Errorf("read the node %s: %w", n.Name, err)
	}
	return state, nil
}

// Drain cordons the node, and evicts its pods. Like kubectl, it refuses a pod that no controller would create again.
func (n Node) Drain(ctx context.Context, limit time.Duration) error {
	state, err := n.read(ctx)
	if err != nil {
		return err
	}
	switch {
	case !state.Spec.Unschedulable:
		cordon := n.kubectl("cordon the node", "patch", "node", kubectlLimit, "--field-manager="+fieldManager,
			`--patch={"spec":{"unschedulable":true}}`)
		if _, err := n.admin.Remote.Run(ctx, cordon); err != nil {
			return err
		}
	case !state.isCordonedByMuster():
		n.machine.Note("the node " + n.Name + " is cordoned already, and stays so")
	}
	n.machine.Note("draining the node " + n.Name)
	_, err = n.admin.Remote.Run(ctx, n.kubectl("drain the node", "drain", "--ignore-daemonsets", "--delete-emptydir-data",
		"--timeout="+limit.String()))
	if failed, ok := errors.AsType[*remote.CommandError](err); ok && failed.Err == nil {
		return engine.Local(hint.Add(fmt.Errorf("the node %s cannot be drained: %s", n.Name, drainFailure(failed.Stderr)),
			"move or delete those pods, or relax their PodDisruptionBudget"))
	}
	return err
}

// drainFailure returns the summary of kubectl. Its other lines repeat each refused eviction every few seconds.
func drainFailure(stderr string) string {
	if at := strings.LastIndex(stderr, "error: "); at >= 0 {
		stderr = stderr[at+len("error: "):]
	}
	summary, _, _ := strings.Cut(strings.TrimSpace(stderr), "\n")
	if _, cause, found := strings.Cut(summary, "due to error: "); found {
		summary = cause
	}
	return strings.TrimSuffix(summary, ", continuing command...")
}

// Uncordon takes back a cordon of muster, and no other.
func (n Node) Uncordon(ctx context.Context) error {
	state, err := n.read(ctx)
	if err != nil || !state.isCordonedByMuster() {
		return err
	}
	if _, err := n.admin.Remote.Run(ctx, n.kubectl("uncordon the node", "uncordon", kubectlLimit)); err != nil {
		return err
	}
	n.machine.Note("uncordoned the node " + n.Name)
	return nil
}

// UncordonIfReady fails unless the present kubelet has reported the node as ready.
func (n Node) UncordonIfReady(ctx context.Context) error {
	kubelet, err := collector.ReadKubelet(ctx, n.machine.Remote)
	if err != nil {
		return err
	}
	state, err := n.read(ctx)
	switch {
	case err != nil:
		return err
	case !kubelet.Active:
		return errors.New("its kubelet does not run")
	case state.Status.NodeInfo.BootID != kubelet.BootID: // after a quick reboot, the condition is still that from before it
		return errors.New("its kubelet has not reported since the reboot")
	case !slices.Contains(state.Status.Conditions, condition{"Ready", "True"}):
		return errors.New("its condition Ready is not True")
	}
	return n.Uncordon(ctx)
}

// UncordonWhenReady also waits for a node that stays cordoned, because the next one must not be taken before.
func (n Node) UncordonWhenReady(ctx context.Context, limit time.Duration) error {
	for begun, told := time.Now(), false; ; told = true {
		err := n.UncordonIfReady(ctx)
		switch {
		case err == nil || errors.Is(err, remote.ErrConnectionLost):
			return err
		case time.Since(begun) > limit:
			return engine.Local(hint.Add(fmt.Errorf("the node %s is not ready after %v (--timeout): %w", n.Name, limit, err),
				"read journalctl -u kubelet on "+n.machine.Name))
		case !told:
			n.machine.Note("waiting: the node is not ready")
		}
		if err := clock.Pause(ctx, nodePoll); err != nil {
			return err
		}
	}
}
