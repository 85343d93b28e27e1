package diagnosis

import (
	"testing"

	"muster/provision/base/reading"
)

func TestFaultsThatWaitForARestart(t *testing.T) {
	tried := func(ready bool, failures ...string) accident {
		return func(o *scenario) {
			for i, failure := range failures {
				name := o.machines[i].Name
				runs(APIServer{Machine: name, Ready: ready})(o)
				o.APIServerHosts[i].Endpoint = reading.Value(KubeEndpoint{Machine: name, Address: "lb:6443", Failure: failure})
			}
		}
	}
	restart := func(value string) accident { return on("a", func(h *machine) { h.settings.Restart = value }) }
	for name, c := range map[string]struct {
		accident accident
		code     Code
		warnings int
	}{
		"read-only root":          {on("a", func(h *machine) { h.ReadOnlyRoot = true }), ReadOnlyRoot, 1},
		"no restart":              {restart("no"), RestartOff, 1},
		"restart after a failure": {restart("on-failure"), RestartOff, 0},
		"no new connection":       {on("a", closed(Route{}, "b")), PortClosed, 1},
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
