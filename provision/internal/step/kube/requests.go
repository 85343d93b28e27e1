package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/step/preflight"
)

// kubeadmsCPU is what the kube-apiserver, the controller manager and the scheduler request unless they have patches.
const kubeadmsCPU = 250 + 200 + 100

// CheckRequests refuses requests of stacked members that cannot fit beside the other pods of their nodes, or of which that is unknown.
// Requests that do not grow are never refused: a run that lowers them, or changes something else, may be the repair.
func CheckRequests(ctx context.Context, r *engine.Run) error {
	hosts := r.Only(func(h *engine.Host) bool { return h.Unit().IsPod() && requestsGrow(h) })
	found := make([]preflight.Error, len(hosts))
	err := r.On(hosts, func(h *engine.Host) error {
		problems := &found[slices.Index(hosts, h)]
		node, err := collector.ReadNode(ctx, h.Remote, time.Time{})
		var room collector.Room
		if err == nil {
			room, err = collector.ReadRoom(ctx, h.Remote, node)
		}
		if err != nil {
			cause, _, _ := strings.Cut(err.Error(), "\n")
			problems.Add(h.Name, "muster cannot tell whether the higher server.resources.requests fit beside the pods of the node: "+cause,
				"leave server.resources.requests as they were, or omit them, for this run; raise them when this works on the host: "+
					"kubectl --kubeconfig /etc/kubernetes/kubelet.conf auth whoami")
			return ctx.Err()
		}
		judgeRequests(h, node, room, problems)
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

// resource is the CPU time or the memory.
type resource struct {
	key, unit string
	per       int64
	of        func(etcdconfig.Amounts) int64
}

func (r resource) show(amount int64) string { return fmt.Sprint(max(0, amount)/r.per, r.unit) }

// share returns what some pods request together, and a clause that names the largest of them.
func (r resource) share(what string, pods []collector.PodRequests) (sum int64, clause string) {
	const mostNames = 5
	var names []string
	largestFirst := func(a, b collector.PodRequests) int { return cmp.Compare(r.of(b.Requests), r.of(a.Requests)) }
	for _, p := range slices.SortedStableFunc(slices.Values(pods), largestFirst) {
		if amount := r.of(p.Requests); amount > 0 {
			sum, names = sum+amount, append(names, p.Name)
		}
	}
	if sum == 0 {
		return 0, ""
	}
	if more := len(names) - mostNames; more > 0 {
		names = append(names[:mostNames], fmt.Sprint(more, " more"))
	}
	return sum, fmt.Sprintf(", and its %s (%s) request %s", what, strings.Join(names, ", "), r.show(sum))
}

func judgeRequests(h *engine.Host, node collector.Node, room collector.Room, problems *preflight.Error) {
	var static []collector.PodRequests
	for _, p := range node.Pods {
		if p.Namespace != diagnosis.SystemNamespace || p.Name != h.Unit().Name {
			static = append(static, collector.PodRequests{Name: p.Name, Requests: p.Requests})
		}
	}
	for _, r := range []resource{
		{"cpu", "m", 1, func(a etcdconfig.Amounts) int64 { return a.MilliCPU }},
		{"memory", "Mi", 1 << 20, func(a etcdconfig.Amounts) int64 { return a.Bytes }},
	} {
		want, size := r.of(wantedRequests(h)), r.of(room.Size)
		ofStatic, staticClause := r.share("other static pods", static)
		ofOrdinary, ordinaryClause := r.share("ordinary pods", room.Ordinary)
		free := size - ofStatic - ofOrdinary
		harm, fix := "refuse a pod", fmt.Sprintf("set server.resources.requests.%s to at most %s", r.key, r.show(free))
		if want <= size-ofStatic {
			harm, fix = "end an ordinary pod", fix+", or move ordinary pods to other nodes first"
		}
		switch left := free - want; {
		case size == 0: // only without ordinary pods, and apply rolls back if the kubelet refuses a static one
		case left < 0 && want > r.of(installedRequests(h)):
			text := fmt.Sprintf("server.resources.requests.%s is %s, but the node has %s for its pods", r.key, r.show(want), r.show(size))
			problems.Add(h.Name, text+staticClause+ordinaryClause+"; the kubelet would "+harm, fix)
		case r.key == "cpu" && left >= 0 && left < kubeadmsCPU && node.Pod(diagnosis.SystemNamespace, collector.APIServer) == nil:
			h.Warn(fmt.Sprintf("server.resources.requests.cpu leaves %dm of the node, and kubeadm's control plane will request %dm; %s",
				left, kubeadmsCPU, diagnosis.LowerRequests))
		}
	}
}
