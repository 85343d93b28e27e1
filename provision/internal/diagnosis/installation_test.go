package diagnosis

import (
	"strings"
	"testing"
	"time"

	"muster/pki"
	"muster/provision/base/reading"
)

func installed(i Installation) func(*machine) { return func(h *machine) { h.Installation = i } }
func around(s HostEnvironment) func(*machine) { return func(h *machine) { h.around = s } }
func ahead(d time.Duration) func(*machine)    { return func(h *machine) { h.Clock.Offset = d } }

func unfit(code Code) func(*machine) {
	return func(h *machine) { h.Unfit = Findings{{Where: h.Name, Code: code, What: "unfit"}} }
}

func TestIncidentsOnHosts(t *testing.T) {
	noKeys, noKubelet := installed(Installation{Obstacles: []string{"no keys"}}), installed(Installation{KubeletStopped: true})
	disks := func(data, root FileSystem) func(*machine) {
		return func(h *machine) {
			data.Dir, root.Dir = h.DataDir, "/etc/muster"
			h.around.Disks = []FileSystem{data, root}
		}
	}
	const day = 24 * time.Hour
	boots := func(offset time.Duration) func(*machine) {
		return func(h *machine) { h.Clock.Offset, h.CertificatesBegin = offset, now.Add(-10*day) }
	}
	setsClock := func(name string) string {
		return "clock-differs: exec " + name + ` -- date -u -s "@$(date +%s)" (clock)`
	}
	roomy, noInodes := FileSystem{Free: 1 << 40}, FileSystem{Free: 1 << 40, Inodes: new(int64)}
	for name, c := range map[string]struct {
		accidents []accident
		want      string
	}{
		"runs without its keys": {[]accident{on("c", noKeys)}, "c would-not-start: apply warning"},
		"runs without its program": {[]accident{on("c", around(HostEnvironment{MissingProgram: "musterd"}))},
			"c would-not-start: apply warning"},
		"disabled":               {[]accident{on("c", installed(Installation{Disabled: true}))}, "c would-not-start: apply warning"},
		"disabled and stopped":   {[]accident{on("c", installed(Installation{Disabled: true})), on("c", stops)}, "c member-stopped: apply"},
		"exits without its keys": {[]accident{on("c", noKeys), on("c", exits("error: permission denied"))}, "c cannot-start: apply"},
		"no keys beside a lost host": {[]accident{on("a", vanishes), on("b", waits), on("c", noKeys), on("c", exits())},
			"c cannot-start: apply; a host-unreachable: status (machine)"},
		"runs without a kubelet": {[]accident{on("c", noKubelet), on("c", unfit(KubeletStopped))},
			"c kubelet-stopped: exec c -- systemctl start kubelet warning"},
		"down without a kubelet": {[]accident{on("c", noKubelet), on("c", exits())}, "c kubelet-stopped: exec c -- systemctl start kubelet"},
		"port taken":             {[]accident{on("c", unfit(PortTaken)), on("c", exits("error: bind"))}, "c port-taken: status (inspection)"},
		"mode of a key": {[]accident{on("c", installed(Installation{Differences: []string{"mode"}}))},
			"c installation-differs: apply warning"},
		"copy of the manifest": {[]accident{on("c", around(HostEnvironment{Manifests: []string{"/k/m/etcd.bak"}}))},
			"c second-manifest: exec c -- 'mv /k/m/etcd.bak /k/etcd.bak.20261218T140000Z' warning"},
		"starting": {[]accident{on("c", waits), on("c", func(h *machine) { h.log.Starting = true })},
			"c member-starting: status (inspection)"},
		"starved, with slow syncs": {[]accident{on("c", func(h *machine) { syncs(time.Second)(h); h.metrics.Starved = true })},
			"c slow-processor: exec c -- top -b -n 1 (inspection) warning"},
		"syncs that only wait": {[]accident{on("c", func(h *machine) { syncs(time.Second)(h); h.condition.ProcessorWait = time.Second })},
			"c slow-processor: exec c -- top -b -n 1 (inspection) warning"},
		"waits, with fast syncs": {[]accident{on("c",
			func(h *machine) { syncs(time.Millisecond)(h); h.condition.ProcessorWait = time.Second })}, ""},
		"unknown complaint": {[]accident{on("c", func(h *machine) { h.answer.View.Errors = []string{"out of order"} })},
			"c member-failing: logs c (inspection)"},
		"full root disk":               {[]accident{on("c", disks(roomy, FileSystem{Free: 1 << 20}))}, "c system-disk-full: status (disk-space) warning"},
		"no inodes on the root disk":   {[]accident{on("c", disks(roomy, noInodes))}, "c system-disk-full: status (disk-space) warning"},
		"no inodes for the data":       {[]accident{on("c", disks(noInodes, roomy))}, "c disk-full: status (disk-space) warning"},
		"unfit":                        {[]accident{on("c", unfit(HostUnfit))}, "c host-unfit: status (inspection) warning"},
		"unfit, and needed":            {[]accident{on("c", unfit(HostUnfit)), on("c", stops)}, "c host-unfit: status (inspection); c member-stopped: apply (earlier-fix)"},
		"unfit, and apply leaves it":   {[]accident{on("a", unfit(HostUnfit)), on("c", stops)}, "a host-unfit: status (inspection) warning; c member-stopped: apply"},
		"workstation 3 s off":          {[]accident{on("abc", ahead(3*time.Second)), on("c", stops)}, "cluster clock-differs: status (clock) warning; c member-stopped: apply"},
		"workstation an hour off":      {[]accident{on("abc", ahead(time.Hour)), on("c", stops)}, "cluster clock-differs: status (clock); c member-stopped: apply (earlier-fix)"},
		"clock of the host to start":   {[]accident{on("c", ahead(3*time.Second)), on("c", stops)}, "c clock-differs: status (clock); c member-stopped: apply (earlier-fix)"},
		"clock, and nothing to repair": {[]accident{on("c", ahead(time.Hour))}, "c clock-differs: status (clock) warning"},
		"no clock battery": {[]accident{on("abc", waits), on("abc", boots(-100*day))},
			"a " + setsClock("a") + "; b " + setsClock("b") + "; c " + setsClock("c")},
		"past the end of the certificates": {[]accident{on("c", waits), on("c", boots(400*day))}, "c " + setsClock("c")},
		"no battery, and stopped": {[]accident{on("c", stops), on("c", boots(-100*day))},
			"c " + setsClock("c") + "; c member-stopped: apply (earlier-fix)"},
		"no battery, old connections":  {[]accident{on("c", boots(-100*day))}, "c " + setsClock("c") + " warning"},
		"days off, valid certificates": {[]accident{on("abc", boots(-3*day))}, "cluster clock-differs: status (clock) warning"},
		"authentication, and Kubernetes": {
			[]accident{on("a", func(h *machine) { h.answer.Denied = true }), runs(APIServer{NoStore: true, Delivered: true})},
			"cluster auth-denied: " + strings.TrimPrefix(grantRoot(pki.HealthcheckUser, apiServerUser).String(), "muster ") + " (password)",
		},
		"authentication": {
			[]accident{on("abc", func(h *machine) { fail(&h.Hash, Denied) })},
			"cluster auth-denied: " + strings.TrimPrefix(grantRoot(pki.HealthcheckUser).String(), "muster ") + " (password)",
		},
	} {
		if got := summary(Of(after(3, c.accidents...))); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestVerdictNamesMembersThatWouldNotStart(t *testing.T) {
	seen := after(3, on("ac", installed(Installation{Disabled: true})))
	if got, want := VerdictOf("prod", seen, Of(seen)).Text,
		"prod is healthy: 3 of 3 members are up; tolerates 1 failure, but a, c would not start again"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestClocksThatAreRefused(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		first, second HostClock
		refused       bool
	}{
		"in time":                    {ClockOf(s/2, 0), ClockOf(0, 0), false},
		"alone":                      {ClockOf(3*s, 0), ClockOf(0, 0), true},
		"together":                   {ClockOf(3*s, 0), ClockOf(3*s, 0), false},
		"together, on a slow link":   {ClockOf(60*s, s/10), ClockOf(58*s, 2*s), false},
		"both wrong, and apart":      {ClockOf(-60*s, s/10), ClockOf(-50*s, s/10), true},
		"together, but for too long": {ClockOf(-300*s, 0), ClockOf(-300*s, 0), true},
	} {
		if got := c.first.Refused([]HostClock{c.first, c.second}); got != c.refused {
			t.Errorf("%s: refused is %t", name, got)
		}
	}
}

func TestManyGrowthLimitsAreOneCause(t *testing.T) {
	seen := after(1, on("a", func(h *machine) { h.metrics.GrowthLimits = []string{"x", "y", "z"} }))
	seen.Largest = reading.Value(Consumer{Name: "x", StoreOldPercent: 90})
	if f := Of(seen)[0]; !strings.Contains(f.What, "3 prefixes") || !strings.HasSuffix(f.What, "; x; y; z") || !strings.Contains(f.Remedy, "muster ctl -- compact ") {
		t.Errorf("%+v", f)
	}
}

func TestLostNodesOfAStackedClusterAreDeleted(t *testing.T) {
	found := Of(after(3, on("ab", vanishes), on("c", waits), func(o *scenario) { o.Setup.Stacked = true }))
	if len(found.With(MajorityLost)) != 1 || len(found.With(HostUnreachable)) != 2 {
		t.Fatal(summary(found))
	}
	for _, f := range found {
		if !strings.Contains(f.Remedy, "from the inventory") {
			t.Errorf("%s: %s", f.Code, f.Remedy)
		}
	}
}
