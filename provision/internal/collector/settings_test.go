package collector

import (
	"fmt"
	"strings"
	"testing"
)

func TestSettingsInEffect(t *testing.T) {
	const unit, dropIn = "/bin/musterd --quota 2 --strict", "§drop-in o.conf\n[Service]\n"
	for name, c := range map[string]struct{ running, dropIns, wanted, want string }{
		"the same":           {unit, "", "/bin/musterd --quota=2 --strict --initial-cluster-state new", "{{[]  false} false}"},
		"stopped":            {"", "", unit, "{{[]  false} false}"},
		"not applied yet":    {unit, "", "/bin/musterd --quota 4", "{{[--quota is 2 instead of 4 --strict is true instead of unset]  false} false}"},
		"a harmless drop-in": {unit, dropIn + "Nice=-5", unit, "{{[]  false} false}"},
		"a wrapper":          {unit, dropIn + "ExecStart=\nExecStart=/bin/ionice -c1 " + unit, unit, "{{[]  false} false}"},
		"an override":        {unit, dropIn + "ExecStart=\nExecStart=/bin/musterd \\\n --quota 4 --strict", unit, "{{[--quota is 4 instead of 2] o.conf true} false}"},
		"a variable":         {unit, dropIn + "Environment=ETCD_AUTH_TOKEN=secret", unit, "{{[ETCD_AUTH_TOKEN is set] o.conf false} false}"},
		"a deleted override": {"/bin/musterd --quota 4 --strict", "", unit, "{{[--quota is 4 instead of 2]  false} true}"},
	} {
		sections := sectionsOf("§cmdline\n" + strings.ReplaceAll(c.running, " ", "\x00") + c.dropIns)
		s, err := compareSettings(sections, strings.Fields(unit), strings.Fields(c.wanted), true)
		if got := fmt.Sprintf("{{%v %s %t} %t}", s.Differences, s.DropIn, s.Defeats, s.Stale); got != c.want || err != nil {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, c.want)
		}
	}
}

func TestReasonOfARestart(t *testing.T) {
	const killed = "Main process exited, code=killed, status=9/KILL"
	for log, want := range map[string]string{
		"Started musterd|ready": "",
		"error: old|Main process exited|Started musterd|musterd.service: " + killed + "|Started musterd": killed,
		"panic: nil map|goroutine 1|" + killed + "|Started musterd":                                      "panic: nil map",
		killed + "|Failed with result 'oom-kill'.|Started musterd":                                       "Failed with result 'oom-kill'.",
	} {
		if got := crashIn(strings.Split(log, "|")); got != want {
			t.Errorf("%s: got %q, want %q", log, got, want)
		}
	}
}
