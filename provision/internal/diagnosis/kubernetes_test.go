package diagnosis

import (
	"fmt"
	"strings"
	"testing"

	"muster/kvserver/report"
	"muster/provision/base/reading"
)

func TestKubernetesIsTheFirstAnswer(t *testing.T) {
	at := func(machine string, a APIServer) accident {
		a.Machine = machine
		return runs(a)
	}
	holds := func(use StoreUse) accident {
		return func(o *scenario) { o.Use = reading.Value(use) }
	}
	fails := func(step ConnectionStep) []Connection {
		return []Connection{{Member: "c", Address: "c:2379", Step: step}}
	}
	crashes, idle := APIServer{Stopped: "it ends", Run: Run{Quote: Quote{Line: "unknown flag"}}}, APIServer{Stopped: "inactive", Idle: true, Unit: "api.service"}
	ended, leased := holds(StoreUse{HasNamespaces: true, HasIdentities: true}), holds(StoreUse{HasNamespaces: true, Leases: []string{"x"}})
	away, unsteady := unreadAPIServer("k"), APIServer{Ready: true, Run: Run{Crashes: 3}}
	hidden := APIServer{NotFound: true, Listed: true}
	for name, c := range map[string]struct {
		seen    Evidence
		answer  Writes
		healthy bool
		says    string
	}{
		"none is known":          {after(3), "", true, "[]"},
		"before kubeadm init":    {after(3, at("a", hidden), at("b", idle), holds(StoreUse{})), "", true, "[]"},
		"private health":         {after(3, at("a", APIServer{})), WritesUnknown, true, "[]"},
		"invisible":              {after(3, at("a", hidden), holds(StoreUse{HasNamespaces: true, Leases: []string{"x"}})), WritesWork, true, "[]"},
		"deleted":                {after(3, at("a", hidden), holds(StoreUse{HasNamespaces: true})), WritesFail, false, "no process, unit or manifest"},
		"deleted manifest":       {after(3, at("a", APIServer{NotFound: true, Stacked: true}), holds(StoreUse{HasNamespaces: true})), WritesFail, false, "put its manifest back"},
		"before kubeadm join":    {after(3, at("a", APIServer{NotFound: true, Stacked: true}), at("b", APIServer{Ready: true}), holds(StoreUse{HasNamespaces: true})), WritesWork, true, "[]"},
		"hangs":                  {after(3, at("a", APIServer{NotReady: "timeout", Restart: "restart"}), ended), WritesFail, false, "exec a -- restart"},
		"lost machine":           {after(3, away, ended), WritesFail, false, "start the machine"},
		"only sshd is down":      {after(3, away, leased), WritesWork, true, "cannot be read"},
		"private, stores":        {after(3, at("a", APIServer{}), leased), WritesWork, true, "[]"},
		"private, does not":      {after(3, at("a", APIServer{}), ended), WritesFail, false, noLease},
		"one private does not":   {after(3, at("a", APIServer{Lease: "x"}), at("b", APIServer{Lease: "y"}), leased), WritesWork, true, noLease},
		"can only read":          {after(3, at("a", APIServer{Ready: true}), ended), WritesFail, false, noLease},
		"no reconciler":          {after(3, at("a", APIServer{NoReconciler: true}), holds(StoreUse{HasNamespaces: true})), WritesUnknown, true, "[]"},
		"no reconciler, no sshd": {after(3, away, holds(StoreUse{HasNamespaces: true, Renewed: true})), WritesWork, true, "cannot be read"},
		"another prefix":         {after(3, away, holds(StoreUse{HasObjects: true})), WritesUnknown, true, "cannot be read"},
		"between crashes":        {after(3, at("a", unsteady), leased), WritesWork, false, "keeps crashing"},
		"one of two crashes":     {after(3, at("a", unsteady), at("b", APIServer{Ready: true}), leased), WritesWork, true, "keeps crashing"},
		"stopped":                {after(3, at("a", idle), holds(StoreUse{HasObjects: true})), WritesFail, false, "systemctl start api.service"},
		"the only one":           {after(3, at("a", crashes)), WritesFail, false, "unknown flag"},
		"one of two":             {after(3, at("a", crashes), at("b", APIServer{Ready: true})), WritesWork, true, "unknown flag"},
		"beside an unread":       {after(3, at("a", crashes), unreadAPIServer("b")), WritesUnknown, true, "unknown flag"},
		"beside a problem":       {after(3, at("a", crashes), on("c", stops)), WritesFail, false, "unknown flag"},
		"its member is away":     {after(3, at("a", APIServer{NoStore: true, Members: []string{"c"}, Connections: fails(Connect)}), on("c", vanishes)), WritesFail, false, "has only c"},
		"foreign certificate":    {after(3, at("a", APIServer{NotReady: "timeout", ClientFile: "x.crt", Connections: fails(BeAccepted)})), WritesFail, false, "certificate x.crt"},
		"no member is reached":   {after(3, at("a", APIServer{NoStore: true, Connections: append(fails(Connect), fails(Connect)...)})), WritesFail, false, "rule on a first"},
		"open connections":       {after(3, at("a", APIServer{Ready: true, Connections: fails(LoadFiles)})), WritesWork, false, "cannot load"},
		"next start":             {after(3, at("a", APIServer{Ready: true, Obstacles: []string{"sa.key is missing"}})), WritesWork, true, "sa.key is missing"},
		"cluster for events":     {after(3, at("a", crashes), func(o *scenario) { o.Setup.Partial = true }), "", true, "unknown flag"},
		"lost encryption key": {after(3, at("a", APIServer{Ready: true}), func(o *scenario) {
			o.APIServerHosts[0].Keys = reading.Value([]KubernetesKeys{{Machine: "a", Changed: []string{"encryption.yaml"}, Lacks: []string{"old"}}})
		}), WritesWork, false, "need the encryption key old"},
	} {
		found := Of(c.seen)
		v := VerdictOf("prod", c.seen, found)
		_, problem := found.First()
		if v.Kubernetes != c.answer || strings.HasPrefix(v.Text, "KUBERNETES IS DOWN") != (c.answer == WritesFail) || problem == c.healthy || !strings.Contains(fmt.Sprint(found), c.says) {
			t.Errorf("%s: %+v\n%v", name, v, found)
		}
	}
}

func TestOneCauseIsOneFinding(t *testing.T) {
	plain := Route{Device: "eth0"}
	trial := func(fault string) accident {
		return on("c", func(h *machine) { h.StartCheck = reading.Value([]string{fault}) })
	}
	isolated := func(own func(*machine)) Evidence {
		return after(3, on("c", waits), on("c", own), on("ab", closed(plain, "c")))
	}
	for fix, seen := range map[string]Evidence{
		"on c run `firewall-cmd":      isolated(closed(plain, "a", "b")),
		"docker0 has taken the route": isolated(closed(Route{Device: "docker0"}, "a", "b")),
		"a route to a":                isolated(closed(Route{Error: "Network is unreachable"}, "a", "b")),
		"bring back the interface":    isolated(func(h *machine) { silent(h); h.LostAddress = "192.0.2.3" }),
		"its VPN":                     after(3, on("abc", vanishes)),
		"muster apply before":         after(3, trial("private key does not match public key")),
		"muster replace c":            after(3, trial("its raft log is missing (reason="+string(report.Damaged)+")")),
	} {
		if found := Of(seen); len(found) != 1 || !strings.Contains(found[0].Remedy, fix) {
			t.Errorf("want one finding with %q, got %v", fix, found)
		}
	}
}
