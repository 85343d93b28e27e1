package clusters

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/plan"
	"muster/provision/simulated"
)

func TestClusterMovesToNewHosts(t *testing.T) {
	t.Parallel()
	l := newLab(t, 5)
	old, next := l.hosts[:3], l.hosts[3:]
	l.loadHosts("", old...)
	id := l.mustApply().Status.ClusterID
	w := l.startLoad(0, 1)
	sibling := filepath.Join(l.dir, "production.yaml")
	text := fmt.Sprintf("cluster: test\ncontrollers: [{address: 127.0.0.1, server: {clientPort: %d}}]\n", old[0].Ports().Client)
	if err := os.WriteFile(sibling, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	l.loadHosts("", next...)
	if _, err := l.apply(); !errors.Is(err, provision.ErrExisted) {
		t.Fatalf("with a copy of the inventory: %v", err)
	}
	if err := os.Remove(sibling); err != nil {
		t.Fatal(err)
	}
	l.cluster.Hosts[0].Name = old[0].Name()
	l.mustFail("has the name of a running member")

	l.loadHosts("", next...)
	l.console(old[2], "systemctl stop musterd") // it is removed before a new member can save the snapshot
	for _, end := range []point{
		{step: "members", count: 1},                       // controller-3 is a learner
		{step: "members", count: 3, host: "controller-3"}, // it runs
		{step: "members", count: 1},                       // it votes
		{step: "members", count: 6},                       // controller-4 votes, and an old member is removed
	} {
		ctx, cancel := context.WithCancel(l.context())
		opts := l.opts
		opts.Reporter = cutAt(t, end, cancel)
		_, err := provision.Apply(ctx, l.cluster, opts)
		if cut := ctx.Err() != nil; err == nil || !cut {
			t.Fatalf("the run that was to end with %v: %v", end, err)
		}
		cancel()
	}
	report := l.mustApply()
	if report.Status.ClusterID != id || len(report.Endpoints) != len(next) || len(report.Open) > 0 {
		t.Errorf("cluster %s became %+v", id, report)
	}
	w.MustBeIn(l.client(0))
	l.mustBeDone()
}

// uses gives the kube-apiserver a list of stores.
func (a apiServer) uses(urls ...string) {
	a.t.Helper()
	ca, err := os.ReadFile(filepath.Join(a.cluster.PKI.Dir, "ca.crt"))
	if err != nil {
		a.t.Fatal(err)
	}
	a.start("/user.slice/session-1.scope", "0")
	a.write("root/ca.crt", string(ca))
	a.write("cmdline", "kube-apiserver\x00--secure-port=0\x00--etcd-cafile=/ca.crt\x00--etcd-servers="+strings.Join(urls, ","))
}

// balancer forwards connections to the port that it has.
func balancer(t *testing.T, port *atomic.Int64) (url string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			go func() {
				defer in.Close()
				if out, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port.Load())); err == nil {
					go func() { _, _ = io.Copy(out, in); _ = out.Close() }()
					_, _ = io.Copy(in, out)
				}
			}()
		}
	}()
	return "https://" + listener.Addr().String()
}

func TestNoCommandTakesTheLastMemberOfAnAPIServer(t *testing.T) {
	t.Parallel()
	a := apiServer{newLab(t, 4), 3}
	api := fmt.Sprintf("kubernetes: {apiservers: [{name: api, address: 127.0.0.1, ssh: {port: %d, hostKey: %q}}]}\n", a.hosts[3].Ports().SSH, a.hosts[3].Fingerprint())
	url := func(h *simulated.Host) string { return fmt.Sprint("https://127.0.0.1:", h.Ports().Client) }
	stops := func(err error, fix string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "the kube-apiserver on api would reach no member") || !strings.Contains(hint.Of(err), fix) {
			t.Fatalf("got %v; %s\nwant a stop with %q", err, hint.Of(err), fix)
		}
	}
	first, second, third := a.hosts[0], a.hosts[1], a.hosts[2]
	a.loadHosts(api, first)
	a.mustApply()
	a.uses(url(first))

	a.loadHosts(api, first, second)
	both := "on api, set --etcd-servers=" + url(first) + "," + url(second) + " and restart it"
	if notes := a.mustPlan().Of("api"); len(notes) != 1 || notes[0].Action != plan.Note || !strings.HasSuffix(notes[0].Details[0], both) {
		t.Errorf("the plan has %+v", notes)
	}
	if a.mustApply(); !slices.ContainsFunc(a.events.texts(engine.Warning), func(text string) bool { return strings.HasSuffix(text, both) }) {
		t.Errorf("the warnings are %q", a.events.texts(engine.Warning))
	}
	status, err := provision.GetStatus(a.context(), a.cluster, a.opts)
	if err != nil || len(status.APIServers) != 1 || !slices.Equal(status.APIServers[0].Members, []string{first.Name()}) || !strings.Contains(fmt.Sprint(status.Findings), both) {
		t.Errorf("status: %+v, %v", status, err)
	}

	remove := func() error {
		_, err := provision.Remove(a.context(), a.cluster, a.opts, first.Name(), provision.ResetOptions{})
		return err
	}
	stops(remove(), "set --etcd-servers="+url(second)+" ")
	a.loadHosts(api, second)
	_, err = a.apply()
	stops(err, "set --etcd-servers="+url(second)+" ")

	// A load balancer may have other members than the one that it prefers, but not after a move.
	var port atomic.Int64
	port.Store(int64(first.Ports().Client))
	balanced := balancer(t, &port)
	a.uses(balanced)
	a.loadHosts(api, first, second)
	if err := remove(); err != nil {
		a.fatal(err)
	}
	port.Store(int64(second.Ports().Client))
	a.loadHosts(api, third)
	_, err = a.apply()
	stops(err, "make "+balanced+" lead to the members that stay")

	// A firewall lets the machine reach only the load balancer.
	a.hosts[3].Inject(simulated.Faults{Unreachable: []int{second.Ports().Client}})
	_, err = a.apply()
	stops(err, "make "+balanced+" lead to the members that stay")
	a.hosts[3].Inject(simulated.Faults{})

	// A kube-apiserver that muster does not find has a lease.
	a.console(a.hosts[3], "rm -r /proc/7")
	if _, err := a.client(0).Put(a.context(), "/registry/masterleases/192.0.2.7", ""); err != nil {
		t.Fatal(err)
	}
	a.mustFail("could stop Kubernetes: it has a kube-apiserver at 192.0.2.7")
	a.uses(balanced)
	port.Store(int64(third.Ports().Client))
	a.mustApply()

	a.await("the exit of the removed member", func() bool { // until then, its address could be that of a load balancer
		conn, err := net.Dial("tcp", strings.TrimPrefix(url(second), "https://"))
		if err == nil {
			_ = conn.Close()
		}
		return err != nil
	})
	a.uses(url(third), url(second))
	a.mustFail("apply is incomplete", "its kube-apiserver has other members than the cluster")

	// The only member gets the port of one that has left.
	a.uses(url(third))
	a.cluster.Hosts[0].Server.ClientPort = first.Ports().Client
	_, err = a.apply()
	stops(err, "set --etcd-servers="+url(third)+","+url(first)+" ")
}

func TestPlanChangesTheListOfAnAPIServerThatFailsBriefly(t *testing.T) {
	t.Parallel()
	a := apiServer{newLabWith(t, "", 2), 1}
	a.loadHosts(fmt.Sprintf("kubernetes: {apiservers: [{name: cp, address: 127.0.0.1, ssh: {port: %d, hostKey: %q}}]}\n", a.hosts[1].Ports().SSH, a.hosts[1].Fingerprint()), a.hosts[0])
	member, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", a.hosts[0].Ports().Client))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	s := a.state("plan")
	var failures atomic.Int64
	var silent atomic.Bool
	health := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case failures.Add(-1) < 0:
		case silent.Load():
			<-r.Context().Done()
		default:
			http.Error(w, "[-]etcd failed: reason withheld", http.StatusInternalServerError)
		}
	}))
	defer health.Close()
	_, port, _ := net.SplitHostPort(health.Listener.Addr().String())
	former := fmt.Sprint("https://127.0.0.1:", a.hosts[1].Ports().Client)
	command := []string{"kube-apiserver", "--secure-port=" + port, "--etcd-servers=" + a.cluster.Hosts[0].ClientURL() + "," + former}
	a.start("/kubepods/pod0a1b/container", "0")
	a.write("cmdline", strings.Join(command, "\x00"))
	a.write("../../etc/kubernetes/manifests/kube-apiserver.yaml", "spec:\n  containers:\n  - command:\n    - "+strings.Join(command, "\n    - ")+"\n")
	for _, c := range []struct {
		failures int64
		silent   bool
		timeout  time.Duration
		want     plan.Action
	}{
		{3, false, time.Minute, plan.Update},
		{1, true, time.Minute, plan.Update},
		{1000, false, time.Second, plan.Note},
	} {
		failures.Store(c.failures)
		silent.Store(c.silent)
		plane := s.Kubernetes.ControlPlane()
		plane.Patience = c.timeout
		if changes := plane.PlanLists(a.context()); len(changes) != 1 || changes[0].Action != c.want {
			t.Errorf("%+v: the plan has %+v", c, changes)
		}
	}
}
