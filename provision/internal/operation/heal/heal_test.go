package heal

import (
	"testing"

	"muster/provision/plan"
)

func TestReplacesOnly(t *testing.T) {
	for name, test := range map[string]struct {
		change  plan.Change
		allowed bool
	}{
		"of the host":                   {plan.Change{Host: "a", Action: plan.Update, Kind: plan.File, Name: "/etc/x"}, true},
		"of another host":               {plan.Change{Host: "b", Action: plan.Update, Kind: plan.File, Name: "/etc/x"}, false},
		"a certificate for the host":    {plan.Change{Action: plan.Create, Kind: plan.Certificate, Name: "hosts/a/peer.crt"}, true},
		"a certificate for another one": {plan.Change{Action: plan.Create, Kind: plan.Certificate, Name: "hosts/b/peer.crt"}, false},
		"the member":                    {plan.Change{Action: plan.Remove, Kind: plan.Member, Name: "a"}, true},
		"another member":                {plan.Change{Action: plan.Remove, Kind: plan.Member, Name: "old"}, false},
		"a note":                        {plan.Change{Host: "b", Action: plan.Note, Kind: plan.File, Name: "/etc/x"}, true},
	} {
		if err := ReplacesOnly(&plan.Plan{Changes: []plan.Change{test.change}}, "a"); (err == nil) != test.allowed {
			t.Errorf("a change %s: %v", name, err)
		}
	}
}
