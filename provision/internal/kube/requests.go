package kube

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcdconfig"
	"muster/provision/internal/evidence"
	"muster/provision/preflight"
)

// kubeadmsCPU is what the kube-apiserver, the controller manager and the scheduler request unless they have patches.
const kubeadmsCPU = 250 + 200 + 100

// CheckRequests refuses requests of stacked members that cannot fit beside the other static pods of their nodes.
// Requests that do not grow are never refused: a run that lowers them, or changes something else, may be the repair.
func CheckRequests(ctx context.Context, r *engine.Run) error {
	hosts := r.Only(func(h *engine.Host) bool { return h.Unit().IsPod() && requestsGrow(h) })
	found := make([]preflight.Error, len(hosts))
	err := r.On(hosts, func(h *engine.Host) error {
		node, err := evidence.ReadNode(ctx, h.Remote, time.Time{})
		var room etcdconfig.Amounts
		if err == nil {
			room, err = evidence.ReadRoom(ctx, h.Remote, node)
		}
		if err != nil {
			h.Warn("it is not known whether server.resources.requests fit on the node: " + err.Error())
			return ctx.Err()
		}
		judgeRequests(h, node, room, &found[slices.Index(hosts, h)])
		return nil
	})
	if err != nil {
		return err
	}
	all := &preflight.Error{}
	for _, of := range found {
		all.Problems = append(all.Problems, of.Problems...)
	}
	return all.OrNil()
}

func wantedRequests(h *engine.Host) etcdconfig.Amounts {
	return etcdconfig.Amounts{MilliCPU: h.Server.Resources.Requests.MilliCPU(), Bytes: h.Server.Resources.Requests.Bytes()}
}

func installedRequests(h *engine.Host) etcdconfig.Amounts {
	pod, err := etcdconfig.OfManifest(h.Facts.Files[h.Unit().Manifest].Text)
	if err != nil {
		return etcdconfig.Amounts{}
	}
	return pod.Resources.Requested()
}

func requestsGrow(h *engine.Host) bool {
	want, have := wantedRequests(h), installedRequests(h)
	return want.MilliCPU > have.MilliCPU || want.Bytes > have.Bytes
}

func judgeRequests(h *engine.Host, node evidence.Node, room etcdconfig.Amounts, problems *preflight.Error) {
	var others etcdconfig.Amounts
	var names []string
	for _, p := range node.Pods {
		if p.Namespace != diagnosis.SystemNamespace || p.Name != h.Unit().Name {
			others, names = others.Plus(p.Requests), append(names, p.Name)
		}
	}
	want, have := wantedRequests(h), installedRequests(h)
	for _, r := range []struct {
		key, unit                     string
		per, want, have, others, room int64
	}{
		{"cpu", "m", 1, want.MilliCPU, have.MilliCPU, others.MilliCPU, room.MilliCPU},
		{"memory", "Mi", 1 << 20, want.Bytes, have.Bytes, others.Bytes, room.Bytes},
	} {
		if r.room == 0 || r.want <= r.have || r.want+r.others <= r.room {
			continue
		}
		show := func(amount int64) string { return fmt.Sprint(max(0, amount)/r.per, r.unit) }
		text := fmt.Sprintf("server.resources.requests.%s is %s, but the node has %s for its pods", r.key, show(r.want), show(r.room))
		if r.others > 0 {
			text += fmt.Sprintf(", and its other static pods (%s) request %s", strings.Join(names, ", "), show(r.others))
		}
		problems.Add(h.Name, text+"; the kubelet would refuse a pod",
			fmt.Sprintf("set server.resources.requests.%s well below %s, because the kubelet ends other pods that no longer fit", r.key,
				show(r.room-r.others)))
	}
	left := room.MilliCPU - others.MilliCPU - want.MilliCPU
	if node.Pod(diagnosis.SystemNamespace, evidence.APIServer) == nil && room.MilliCPU > 0 && left >= 0 && left < kubeadmsCPU {
		h.Warn(fmt.Sprintf("server.resources.requests.cpu leaves %dm of the node, and kubeadm's control plane will request %dm; %s",
			left, kubeadmsCPU, diagnosis.LowerRequests))
	}
}
