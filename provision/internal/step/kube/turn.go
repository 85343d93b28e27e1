package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/base/clock"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/remote"
)

// Working is what worked before the turn of a machine in a rolling operation, and must work afterwards.
type Working struct {
	plane   Plane
	servers []component
	machine *engine.Host
	// pods has only the static pods that worked.
	pods collector.Node
	// admitted is enough for a pod: it need not run.
	admitted bool
}

// LostError is a part of Kubernetes that worked before the turn of its machine, and is known not to work now.
type LostError struct {
	error
	// Fix is what a person corrects, without the command that follows.
	Fix string
}

func (e *LostError) Unwrap() error { return e.error }

// Hint says what to do about it.
func (e *LostError) Hint() string { return e.Fix + ", and run the same command again" }

// WorkingOn notes the static pods and the kube-apiservers that work on a machine. It is empty for one without a control plane.
func (p Plane) WorkingOn(ctx context.Context, h *engine.Host) Working {
	w := Working{plane: p}
	if !slices.Contains(Machines(p.Run), h) {
		return w
	}
	servers, _, err := p.read(ctx, []*engine.Host{h})
	if err != nil {
		h.Warn("it is not known whether the kube-apiserver works here, so muster does not wait for it: " + err.Error())
	}
	w.servers = ready(ctx, servers)
	w.notePods(ctx, h)
	return w
}

func ready(ctx context.Context, servers []component) []component {
	return slices.DeleteFunc(servers, func(c component) bool { return !c.Health(ctx, c.host.Remote).OrZero() })
}

func (w *Working) notePods(ctx context.Context, h *engine.Host) {
	node, err := collector.ReadNode(ctx, h.Remote, time.Time{})
	if err != nil {
		h.Warn("it is not known which static pods work here, so muster does not wait for them: " + err.Error())
		return
	}
	node.Pods = slices.DeleteFunc(node.Pods, func(p collector.StaticPod) bool { return !p.Works() || p.MayEnd })
	w.machine, w.pods = h, node
}

// OnlyAdmitted is for a turn after which the kube-apiserver has no store yet. The kubelet must still admit all pods.
func (w Working) OnlyAdmitted() Working {
	w.servers, w.admitted = nil, true
	return w
}

// Any reports whether there is something to wait for.
func (w Working) Any() bool { return len(w.servers)+len(w.pods.Pods) > 0 }

// Turn makes a change that restarts the member of a machine, and returns when all works again that did before.
func (p Plane) Turn(ctx context.Context, h *engine.Host, change func() error) error {
	w := p.WorkingOn(ctx, h)
	if err := change(); err != nil {
		return w.Explain(ctx, err)
	}
	return w.Await(ctx)
}

// Await waits until all works again. It returns a *LostError unless the state is unknown.
func (w Working) Await(ctx context.Context) error {
	if err := w.awaitPods(ctx); err != nil || len(w.servers) == 0 {
		return err
	}
	for _, c := range w.servers {
		err := w.plane.ask(ctx, c, "")
		if err == nil {
			continue
		}
		if !errors.Is(err, collector.ErrPrivate) {
			c.host.Note("waiting: the kube-apiserver is not ready: " + err.Error())
		}
		if err := w.plane.await(ctx, c, ""); err != nil {
			return w.Explain(ctx, c.lostIfDown(ctx, w.plane, err))
		}
	}
	return w.awaitPods(ctx) // the kubelet may have begun to judge the pods only meanwhile
}

// lostIfDown keeps the error of a wait, and its hint.
func (c component) lostIfDown(ctx context.Context, p Plane, err error) error {
	if ctx.Err() != nil || len(p.down(ctx, []*engine.Host{c.host})) == 0 {
		return err
	}
	return &LostError{err, hint.Of(err) + "; correct the cause"}
}

// Explain returns a *LostError in place of the failure of a change if the kubelet has refused a pod.
func (w Working) Explain(ctx context.Context, failure error) error {
	if lost := new(LostError); ctx.Err() == nil && len(w.pods.Pods) > 0 {
		if _, err := w.missingPods(ctx); errors.As(err, &lost) {
			return err
		}
	}
	return failure
}

// Afresh is for the wait after a change was taken back. It forgets what earlier kubelets have refused.
func (w Working) Afresh() Working {
	w.pods.Now = time.Time{}
	return w
}

// missingPods returns the pods that have no process yet, or a *LostError for one that the kubelet has refused.
//
// A kubelet that starts takes the pods in a random order, and refuses those that no longer fit. Their processes
// go on for a while, and the member may be ready before the last kubelet has come that far. But the kubelet that
// has started the member has judged all pods, and if they do not fit together, no later one will admit them all.
func (w Working) missingPods(ctx context.Context) (names []string, err error) {
	node, err := collector.ReadNode(ctx, w.machine.Remote, w.pods.Now)
	if err != nil {
		return nil, err
	}
	for _, before := range w.pods.Pods {
		switch p := node.Pod(before.Namespace, before.Name); {
		case p == nil: // somebody has removed its manifest
		case p.Crowded.Line != "":
			return nil, w.refused(p.Name, p.Crowded)
		case p.Refusal.Line != "":
			return nil, w.refused(p.Name, p.Refusal)
		case !p.Runs && !w.admitted:
			names = append(names, p.Name)
		}
	}
	return names, nil
}

func (w Working) refused(pod string, refusal diagnosis.Quote) error {
	fix := "correct what the kubelet names"
	if diagnosis.LacksRoom(refusal) && w.machine.Want.Image != "" {
		fix = diagnosis.LowerRequests + ", or make room on the node"
	}
	return &LostError{engine.Local(fmt.Errorf("%s: the kubelet has refused the static pod %s; %s", w.machine.Name, pod, refusal)), fix}
}

func (w Working) awaitPods(ctx context.Context) error {
	if len(w.pods.Pods) == 0 {
		return nil
	}
	told := ""
	for begun := time.Now(); ; {
		missing, err := w.missingPods(ctx)
		names, late := strings.Join(missing, ", "), time.Since(begun) > w.plane.Patience
		switch {
		case err == nil && len(missing) == 0:
			return nil
		case errors.As(err, new(*LostError)) || errors.Is(err, remote.ErrConnectionLost):
			return err
		case late && err != nil:
			return hint.Add(fmt.Errorf("%s: it is not known whether the static pods run again: %w", w.machine.Name, err), "run muster status")
		case late:
			return w.stillMissing(ctx, missing[0])
		case err == nil && names != told:
			told = names
			w.machine.Note("waiting: no process of the static pod " + names)
		}
		if err := clock.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
}

func (w Working) stillMissing(ctx context.Context, pod string) error {
	text := fmt.Sprintf("%s: the static pod %s ran before, and has no process after %v", w.machine.Name, pod, w.plane.Patience)
	if quote, err := collector.LastWords(ctx, w.machine.Remote, pod); err == nil && quote.Line != "" {
		text += "; " + quote.String()
	}
	return &LostError{engine.Local(errors.New(text)), "read journalctl -u kubelet on that host, correct the cause"}
}

// down says why no kube-apiserver works on some machines. It is empty if one does, or if that is not known.
func (p Plane) down(ctx context.Context, machines []*engine.Host) (causes []string) {
	servers, _, err := p.read(ctx, machines)
	if err != nil {
		return nil
	}
	for _, c := range servers {
		health := c.Health(ctx, c.host.Remote)
		if !health.Absent() {
			return nil
		}
		causes = append(causes, c.host.Name+": "+health.Reason())
	}
	if len(servers) == 0 {
		return []string{"none has a process"}
	}
	return causes
}

// Service is Kubernetes as a whole, before a command changes something.
type Service struct {
	plane Plane
	// machines are those that were connected; none unless a kube-apiserver was ready.
	machines []*engine.Host
}

// Service notes whether Kubernetes works. It connects to no further machine.
func (p Plane) Service(ctx context.Context) Service {
	machines := slices.DeleteFunc(Machines(p.Run), func(h *engine.Host) bool { return h.Remote == nil })
	servers, _, _ := p.read(ctx, machines) // a machine that cannot be read proves nothing
	if len(ready(ctx, servers)) == 0 {
		return Service{}
	}
	return Service{p, machines}
}

// Check returns an error if Kubernetes has worked, and is known to be down now. It waits for a kube-apiserver to connect again.
func (s Service) Check(ctx context.Context) error {
	if len(s.machines) == 0 {
		return nil
	}
	for begun, told := time.Now(), false; ; told = true {
		causes := s.plane.down(ctx, s.machines)
		switch {
		case len(causes) == 0:
			return nil
		case time.Since(begun) > min(s.plane.Patience, 2*reconnectTime):
			err := fmt.Errorf("KUBERNETES IS DOWN: it worked before this command, and now no kube-apiserver is ready (%s)",
				strings.Join(causes, "; "))
			return engine.Local(hint.Add(err, "the command has made its changes; run muster status, which names the cause and the repair"))
		case !told:
			s.plane.Run.Report(engine.Note, Step, "", "waiting: no kube-apiserver is ready")
		}
		if err := clock.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
}
