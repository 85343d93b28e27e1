package diagnosis

import "testing"

func TestFaultsThatWaitForARestart(t *testing.T) {
	tried := func(ready bool, failures ...string) accident {
		return func(o *Observation) {
			for i, failure := range failures {
				name := o.Hosts[i].Name
				o.APIServers = append(o.APIServers, APIServer{Machine: name, Ready: ready})
				o.KubeEndpoints = append(o.KubeEndpoints, KubeEndpoint{Machine: name, Address: "lb:6443", Failure: failure})
			}
		}
	}
	restart := func(value string) accident { return on("a", func(h *Host) { h.Settings.Restart = value }) }
	for name, c := range map[string]struct {
		accident accident
		code     Code
		warnings int
	}{
		"read-only root":          {on("a", func(h *Host) { h.ReadOnlyRoot = true }), ReadOnlyRoot, 1},
		"no restart":              {restart("no"), RestartOff, 1},
		"restart after a failure": {restart("on-failure"), RestartOff, 0},
		"no new connection":       {on("a", func(h *Host) { h.Closed = []string{"b"} }), PortClosed, 1},
		"dead endpoint":           {tried(true, "refused", "refused"), EndpointDead, 1},
		"no hairpin":              {tried(true, "timeout", ""), EndpointDead, 0},
		"no kube-apiserver":       {tried(false, "refused", "refused"), EndpointDead, 0},
	} {
		found := Of(after(3, c.accident)).With(c.code)
		if len(found) != c.warnings || len(found) > 0 && !found[0].Warning {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
