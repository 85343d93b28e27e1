package diagnosis

import (
	"errors"
	"strings"
	"testing"
	"time"

	"muster/kvserver/report"
	"muster/pki"
	"muster/provision/base/reading"
)

func textsOf(found Findings) (text string) {
	for _, f := range found {
		text += f.Where + ": " + f.What + "; " + f.Remedy + "\n"
	}
	return text
}

func TestClientCertificates(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	cert := func(name string, left, ago time.Duration) report.ClientCertificate {
		return report.ClientCertificate{Name: name, Address: "192.0.2.9", Begin: now.Add(left - 365*day), End: now.Add(left), Seen: now.Add(-ago)}
	}
	unlisted, refused := cert(apiServerUser, 5*day, time.Hour), cert("app", -day, 0)
	unlisted.Address, refused.Refused = "192.0.2.50", true
	for name, c := range map[string]struct {
		a, b report.ClientCertificate
		want string
	}{
		"not yet":             {cert("app", 40*day, 0), cert("app", 40*day, 0), ""},
		"unknown to muster":   {cert("app", 5*day, 0), cert("app", 300*day, 0), "app at 192.0.2.9 uses a certificate that expires on 2027-01-06"},
		"exported":            {cert(pki.MonitoringUser, -day, 0), cert("app", 300*day, 0), "expired on 2026-12-31; run muster monitoring /m,"},
		"has left one member": {cert("app", 5*day, time.Hour), cert("app", 300*day, 0), ""},
		"muster's own":        {cert(pki.HealthcheckUser, 5*day, 0), cert(apiServerUser, 5*day, 0), ""},
		"an unlisted machine": {cert(apiServerUser, day, 0), unlisted, "192.0.2.50 uses a certificate that expires on 2027-01-06"},
		"refused":             {refused, cert("other", 300*day, 0), "app at 192.0.2.9 is locked out: its certificate expired on 2026-12-31"},
	} {
		exported := pki.Copy{Path: "clients/monitoring/prometheus.crt", Destination: pki.Destination{Args: []string{"monitoring", "/m"}}}
		e := Evidence{Now: now, Setup: Setup{DeliversTo: []string{"192.0.2.9"}}, Exports: reading.Value([]pki.Copy{exported})}
		for _, presented := range []report.ClientCertificate{c.a, c.b} {
			e.Hosts = append(e.Hosts, Host{Condition: reading.Value(report.Condition{Clients: []report.ClientCertificate{presented}})})
		}
		if got := textsOf(clientCertificates(newCluster(e))); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestClientsOfAMemberThatDoesNotNameThemAreUnknown(t *testing.T) {
	e := healthy(3).evidence()
	if unknown := UnknownClients(e); len(unknown) > 0 {
		t.Errorf("with all readings: %v", unknown)
	}
	e.Hosts[1].Condition = reading.Without[report.Condition](errors.New("no answer"))
	if unknown := UnknownClients(e); len(unknown) != 1 || unknown[0].Where != "b" {
		t.Errorf("without the condition of b: %v", unknown)
	}
}

func TestKubeAPIServerWithAnotherPrefix(t *testing.T) {
	held := Kubernetes{Prefix: "/registry", Created: 5, Neighbours: []string{"/second"}}
	found := Of(after(1, func(s *scenario) { s.KubeIdentity = reading.Value(KubeIdentity{Known: held, Kubernetes: held}) }, runs(
		APIServer{Machine: "default"}, APIServer{Machine: "same", Prefix: "registry/"},
		APIServer{Machine: "neighbour", Prefix: "/second"}, APIServer{Machine: "changed", Prefix: "/prod"},
	)))
	if len(found) != 1 || found[0].Where != "changed" || !strings.Contains(found[0].Remedy, "set --etcd-prefix=/registry") {
		t.Errorf("got %s", textsOf(found))
	}
}
