package clusters

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/pki/pemfile"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/plan"
)

func onNetwork(network, host int) string { return fmt.Sprintf("127.0.%d.%d", network, host+1) }

func (l *lab) moveToNetwork(network int) {
	for i := range l.cluster.Hosts {
		l.cluster.Hosts[i].InternalAddress = onNetwork(network, i)
	}
}

// peerNetworks returns for each host the networks on which etcd would accept its peer certificate.
func (l *lab) peerNetworks(networks ...int) string {
	var all [][]int
	for i, h := range l.hosts {
		text, _ := os.ReadFile(h.Path("/etc/muster/pki/peer.crt"))
		cert := pemfile.Leaf(text)
		all = append(all, slices.DeleteFunc(slices.Clone(networks), func(n int) bool { return cert == nil || cert.VerifyHostname(onNetwork(n, i)) != nil }))
	}
	return fmt.Sprint(all)
}

// The kernel sends from the address of the peer's network, and etcd refuses a source that the certificate lacks.
func TestMembersHaveBothAddressesWhileTheyMove(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.moveToNetwork(71)
	l.mustApply()

	// applyUntil ends a run when so many members have restarted. It returns how many have by the end of the run.
	applyUntil := func(count int, want string) (restarts int) {
		t.Helper()
		ctx, cancel := context.WithCancel(l.context())
		defer cancel()
		o := l.opts
		running := l.processes()
		o.Reporter = reporterFunc(func(e engine.Event) {
			if e.Kind != engine.Changed || e.Step != "roll" {
				return
			}
			before := running
			running = l.processes()
			restarted := !slices.Equal(before, running)
			if !restarted && e.Host != "" { // the change without a host is that of the peer URL
				return
			}
			if have := l.peerNetworks(71, 72); have != want {
				t.Errorf("at %q the certificates are for the networks %s", e.Text, have)
			}
			if restarted {
				restarts++
			}
			if restarts == count {
				cancel()
			}
		})
		if _, err := provision.Apply(ctx, l.cluster, o); restarts < count || err == nil {
			t.Fatalf("apply was not interrupted after %d restarts: %v", count, err)
		}
		return restarts
	}
	const both = "[[71 72] [71 72] [71 72]]"

	l.moveToNetwork(72)
	var listed []string
	for _, c := range l.mustPlan().Of("controller-1") {
		if strings.HasSuffix(c.Name, "/peer.crt") {
			listed = append(listed, c.Details...)
		}
	}
	if want := []string{"for the former and the new address, before the first member moves", "without 127.0.71.2, after all members have moved"}; !slices.Equal(listed, want) {
		t.Errorf("the plan has %q", listed)
	}
	restarts := applyUntil(1, both)
	if s := l.status(); slices.ContainsFunc(s.Findings, func(f provision.Finding) bool { return f.Code == "pki-outdated" }) {
		t.Errorf("%+v", s.Findings)
	}
	if restarts += applyUntil(2, both); restarts != 3 {
		t.Errorf("%d restarts", restarts)
	}
	// Each host is left with its peer certificate, and the address in the unit of its timer.
	if p := l.mustPlan(); p.Len() != 3*3 || planning.Restarts(p.Changes) {
		t.Errorf("after the last member has moved, the plan is %+v", p.Changes)
	}
	l.mustApply()
	if have := l.peerNetworks(71, 72); have != "[[72] [72] [72]]" {
		t.Errorf("at the end the certificates are for the networks %s", have)
	}

	// A move is given up halfway. The members that have not moved need both addresses for the way back, too.
	l.moveToNetwork(71)
	applyUntil(1, both)
	l.moveToNetwork(72)
	applyUntil(1, both)
	p := l.mustPlan()
	if report := l.mustApply(); report.Changes != p.Len() || l.peerNetworks(71, 72) != "[[72] [72] [72]]" {
		t.Errorf("%d changes were planned and %d made, and the certificates are for the networks %s", p.Len(), report.Changes, l.peerNetworks(71, 72))
	}
	l.mustBeDone()
}

// Without the CA key no interim certificate can be signed. The one on the workstation serves if it has both addresses.
func TestMoveWithoutTheCAKey(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.moveToNetwork(73)
	l.mustApply()
	l.moveToNetwork(74)
	l.cluster.PKI.ExtraSANs = []string{onNetwork(73, 0)}
	if _, _, err := provision.Certificates(l.cluster, l.opts).Ensure(l.context(), desired.Certificates(l.cluster)); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(l.cluster.PKI.Dir, "ca.key")); err != nil {
		t.Fatal(err)
	}
	var early []string
	for _, c := range l.mustPlan().Changes {
		if c.Kind == plan.Certificate && c.Task == plan.WriteBeforeMove {
			early = append(early, c.Host)
		}
	}
	if !slices.Equal(early, []string{"controller-0"}) {
		t.Errorf("%v get their certificates before the move", early)
	}
	l.mustApply()
	l.mustBeDone()
}

// A member that is known by a name listens on all addresses, and has a certificate for only some.
func TestAnAddressWithoutACertificateIsNoMemberOfAnAPIServer(t *testing.T) {
	t.Parallel()
	a := apiServer{newLab(t, 3), 2}
	a.loadHosts(fmt.Sprintf("kubernetes: {apiservers: [{name: api, address: 127.0.0.1, ssh: {port: %d, hostKey: %q}}]}\n", a.hosts[2].Ports().SSH, a.hosts[2].Fingerprint()), a.hosts[:2]...)
	urls := func() []string { return []string{a.cluster.Hosts[0].ClientURL(), a.cluster.Hosts[1].ClientURL()} }
	stops := func(list ...string) {
		t.Helper()
		_, err := a.apply()
		if err == nil || !strings.Contains(err.Error(), "would reach no member") || !strings.Contains(hint.Of(err), "--etcd-servers="+strings.Join(list, ",")+" ") {
			t.Fatalf("got %v; %s\nwant a stop for the list %v", err, hint.Of(err), list)
		}
	}
	a.moveToNetwork(76)
	a.mustApply()
	a.uses(urls()...)
	for i := range a.cluster.Hosts {
		a.cluster.Hosts[i].InternalAddress = "localhost"
	}
	stops(urls()...)
	stops(urls()...) // the member list no longer has the former address of the first member
}

// The member does not listen at its new address yet, and all hosts, its own too, reach another machine there.
func TestMoveToAnAddressOfAnotherMachine(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.moveToNetwork(77)
	l.mustApply()
	before := l.processes()
	l.moveToNetwork(78)
	other := httptest.NewUnstartedServer(nil)
	l.must(other.Listener.Close())
	var err error
	other.Listener, err = net.Listen("tcp", fmt.Sprintf("%s:%d", onNetwork(78, 1), l.hosts[1].Ports().Peer))
	l.must(err)
	other.Config.ErrorLog = log.New(io.Discard, "", 0)
	other.StartTLS()
	l.mustFail("the peer port of controller-1 cannot be reached from controller-0: another machine answers at")
	if !slices.Equal(before, l.processes()) {
		t.Error("a member was restarted")
	}
	other.Close()
	l.mustApply()
}
