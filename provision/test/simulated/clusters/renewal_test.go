package clusters

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/etcdclient"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/simulated"
)

// job runs the daily job with a short pause between its looks, and returns its mail.
func (l *lab) job() (string, error) {
	o := l.opts
	o.Unattended, o.ReadyTimeout = true, 5*time.Second
	l.events.reset()
	_, err := provision.RenewCertificates(l.context(), l.cluster, o, provision.Renewal{})
	return strings.Join(l.events.texts(engine.Warning), "\n"), err
}

func TestJobReportsWhatLasts(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.systemctl("disable", 1)
	if mail, err := l.job(); err != nil || !strings.Contains(mail, "does not start at boot; run muster apply") {
		t.Errorf("with a disabled unit: %v: %s", err, mail)
	}
	l.systemctl("enable", 1)

	l.systemctl("stop", 2)
	if mail, err := l.job(); !strings.Contains(fmt.Sprint(err), "no certificate is due") || !strings.Contains(mail, "2 of 3 members") {
		t.Errorf("with a stopped member: %v: %s", err, mail)
	}
}

func TestJobRestartsNoMemberThatIsCutOff(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	ports := l.hosts[0].Ports()
	cutOff := func() { l.hosts[0].Inject(simulated.Faults{Unreachable: []int{ports.Client, ports.Metrics}}) }
	before := l.processes()
	cutOff()
	if mail, _ := l.job(); mail == "" || len(l.events.texts(engine.Changed)) > 0 || !slices.Equal(before, l.processes()) {
		t.Errorf("with nothing due: %q, and the mail %s", l.events.texts(engine.Changed), mail)
	}

	l.hosts[0].Inject(simulated.Faults{})
	l.age(12*time.Hour, false)
	before = l.processes()
	cutOff()
	if _, err := l.job(); err == nil || !slices.Equal(before, l.processes()) {
		t.Errorf("with due certificates: %v: %q", err, l.events.texts(engine.Changed))
	}
	if served := l.served(l.cluster.Hosts[1].ClientURL()); time.Until(served.NotAfter) < 24*time.Hour {
		t.Error("the other members were not renewed")
	}
}

func TestRenewalLeavesNewAddressesToApply(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.moveToNetwork(76)
	l.mustApply()
	present := l.cluster.Hosts[1].ClientURL()
	mustServeAsBefore := func(when string, processes []string) {
		t.Helper()
		served := l.served(present)
		if served.VerifyHostname(onNetwork(76, 1)) != nil || served.VerifyHostname(onNetwork(77, 1)) == nil {
			t.Errorf("%s: the member serves a certificate for %v", when, served.IPAddresses)
		}
		if time.Until(served.NotAfter) < 24*time.Hour || !slices.Equal(processes, l.processes()) {
			t.Errorf("%s: the certificate ends on %v; changes: %q", when, served.NotAfter, l.events.texts(engine.Changed))
		}
	}
	before := l.processes()
	l.cluster.Hosts[1].InternalAddress = onNetwork(77, 1)
	if mail, _ := l.job(); !strings.Contains(mail, "run muster apply") || len(l.events.texts(engine.Changed)) > 0 {
		t.Errorf("with nothing due: %q, and the mail %s", l.events.texts(engine.Changed), mail)
	}
	mustServeAsBefore("with nothing due", before)

	l.moveToNetwork(76)
	l.age(12*time.Hour, false)
	before = l.processes()
	l.cluster.Hosts[1].InternalAddress = onNetwork(77, 1)
	mail, err := l.job()
	if !strings.Contains(mail, "run muster apply") {
		t.Errorf("with due certificates: %v: %s", err, mail)
	}
	mustServeAsBefore("with due certificates", before)

	_, err = provision.RenewCertificates(l.context(), l.cluster, l.opts, provision.Renewal{All: true})
	l.mustSay(err, "where its member still serves")
	mustServeAsBefore("after --all", before)
	l.mustApply()
	l.mustBeDone()
}

func TestPlanNamesAClientThatARestartLocksOut(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	spec := desired.Certificates(l.cluster)
	spec.LeafLifetime = 5 * time.Second
	store := provision.Certificates(l.cluster, l.opts)
	l.await("a connection before the end of its certificate", func() bool {
		pair, _, err := store.Client(l.context(), spec, "plugin")
		l.must(err)
		config, err := etcdclient.TLS(store.Trusted(), pair)
		l.must(err)
		client, err := etcdclient.Connect("", l.cluster.Hosts[0].ClientURL(), config, new(net.Dialer).DialContext)
		l.must(err)
		t.Cleanup(func() { client.Close() })
		ctx, cancel := context.WithTimeout(l.context(), spec.LeafLifetime)
		defer cancel()
		client.Watch(t.Context(), "key") // it keeps the client trying
		_, err = client.Get(ctx, "key")
		return err == nil
	})
	for _, file := range []string{"plugin.crt", "plugin.key"} { // muster has not issued it
		l.must(os.Remove(filepath.Join(l.cluster.PKI.Dir, "clients", file)))
	}
	says := func(text string) func() bool {
		return func() bool { return strings.Contains(l.findingOf("client-certificate-expires").What, text) }
	}
	l.await("the end of the certificate", says("expired on"))
	names := func() bool {
		return strings.Contains(fmt.Sprint(l.mustPlan().Changes), "locks out a client: the client plugin")
	}
	if names() {
		t.Error("a plan without a restart names the client")
	}
	if l.load(otherFlag); !names() {
		t.Errorf("the plan does not name the client: %v", l.mustPlan().Changes)
	}
	l.accepts(provision.Outage)
	l.mustApply()
	l.await("the report of the refusal", says("plugin at controller-0 is locked out"))
}
