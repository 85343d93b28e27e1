package diagnosis

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestCertificatesAndAPIServers(t *testing.T) {
	left := func(days int) Certificate {
		return Certificate{"a.crt", now.AddDate(0, 0, days-365), now.AddDate(0, 0, days)}
	}
	leaves := func(days int) accident {
		return on("abc", func(h *machine) { h.CertificatesBegin, h.CertificatesExpire = left(days).Begin, left(days).End })
	}
	server := func(a APIServer) accident {
		a.Machine = "a"
		return runs(a)
	}
	noKey := func(o *scenario) { o.dir.CanSign = false }
	unscheduled := func(o *scenario) { o.ledger.RenewalRun = time.Time{} }
	serves := func(days int) accident {
		return server(APIServer{ServesFrom: left(days).Begin, ServesUntil: left(days).End})
	}
	kubeadms := func(days int) accident {
		return server(APIServer{Pod: true, ServingFile: kubeadmServing, ServesFrom: left(days).Begin, ServesUntil: left(days).End})
	}
	for name, c := range map[string]struct {
		want      string
		accidents []accident
	}{
		"31 days":         {"", []accident{leaves(31)}},
		"29 days":         {"warning certificates-expire: certs renew", []accident{leaves(29), server(APIServer{Client: left(29), Delivered: true})}},
		"the CA":          {"warning certificates-expire: certs rotate-ca", []accident{leaves(9), func(o *scenario) { o.dir.Signer = left(9) }}},
		"no key":          {"warning ca-key-missing: ", []accident{noKey}},
		"key in a safe":   {"", []accident{noKey, func(o *scenario) { o.Setup.KeyElsewhere = true }}},
		"kubeadm upgrade": {"warning no-renewal: certs renew", []accident{leaves(150), serves(365), unscheduled}},
		"with a schedule": {"", []accident{leaves(150), serves(365)}},
		"fresh cluster":   {"", []accident{leaves(350), serves(365), unscheduled}},
		"nearly over":     {"warning certificates-expire: certs renew", []accident{leaves(29), serves(365), unscheduled}},
		"serves 31 days":  {"", []accident{serves(31)}},
		"serves 29 days":  {"warning apiserver-certificate-expires: status", []accident{serves(29)}},
		"kubeadm's ends":  {"warning apiserver-certificate-expires: exec", []accident{kubeadms(29)}},
		"kubeadm's ended": {"problem apiserver-not-ready: exec", []accident{kubeadms(-1)}},
		"its own file":    {"warning certificates-expire: status", []accident{server(APIServer{Client: left(9)})}},
		"expired client":  {"problem apiserver-locked-out: certs renew", []accident{server(APIServer{Client: left(-1), Delivered: true})}},
		"old CA file":     {"problem apiserver-locked-out: apply", []accident{server(APIServer{Distrusts: true, Delivered: true})}},
		"missing key":     {"problem apiserver-locked-out: apply", []accident{server(APIServer{Missing: "a.key", Ready: true, Delivered: true})}},
		"own key missing": {"problem apiserver-locked-out: status", []accident{server(APIServer{Missing: "a.key", Ready: true})}},
		"stale":           {"warning apiserver-outdated: apply", []accident{server(APIServer{Stale: true, Restartable: true})}},
		"stale and out":   {"problem apiserver-locked-out: apply", []accident{server(APIServer{Stale: true, Restartable: true, NoStore: true})}},
		"load balancer":   {"", []accident{server(APIServer{Others: []string{"x:2379"}, Ready: true})}},
		"its own member":  {"", []accident{server(APIServer{Members: []string{"a"}})}},
		"no answer":       {"warning apiserver-not-ready: status", []accident{server(APIServer{NotReady: "timeout"})}},
		"former member":   {"warning apiserver-outdated: status", []accident{server(APIServer{Members: []string{"a", "b"}, Others: []string{"x:2379"}, Instruction: "set it"})}},
		"static pod":      {"warning apiserver-outdated: apply", []accident{server(APIServer{Members: []string{"a", "b"}, Instruction: "set it", Follows: true})}},
		"all gone":        {"problem apiserver-locked-out: status", []accident{server(APIServer{Others: []string{"x:2379"}, NoStore: true, Instruction: "set it"})}},
	} {
		o := healthy(3)
		for _, happen := range c.accidents {
			happen(&o)
		}
		var got []string
		for _, f := range Of(o.evidence()) {
			got = append(got, fmt.Sprintf("%s %s: %s", map[bool]string{true: "warning", false: "problem"}[f.Warning], f.Code, f.Next.Verb))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
