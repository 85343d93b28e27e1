package clusters

import (
	"fmt"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/test/support/testenv"
)

// An upgrade that etcd does not survive is refused before anything changes.
func TestUnsafeUpgradeOfEtcd(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	use := func(version string) { l.load("server: {binary: " + testenv.EtcdLauncher(t, version) + "}\n") }
	use("3.5.25")
	l.mustApply()
	use("3.6.7")
	before := l.processes()
	for name, run := range map[string]func() error{
		"plan":  func() error { _, err := provision.Plan(l.context(), l.cluster, l.opts); return err },
		"apply": func() error { _, err := provision.Apply(l.context(), l.cluster, l.opts); return err },
	} {
		if err := run(); err == nil || !strings.Contains(hint.Of(err), "3.5.26") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if after := l.processes(); after[0] != before[0] {
		t.Errorf("the member was restarted: %q, then %q", before, after)
	}
	use("3.5.26")
	l.mustApply()
	use("3.6.7")
	l.mustApply()

	installed := "server: {binary: " + testenv.EtcdLauncher(t, "3.6.7")
	for server, want := range map[string]string{
		"server: {binary: " + testenv.EtcdLauncher(t, "3.5.26") + "}": "--yes-outage test",
		"": "--yes-outage test",
		installed + ", flags: {auto-compaction-mode: revision, auto-compaction-retention: 5}}":      "",
		"server: {binary: " + buildEtcd(t) + ", flags: {experimental-initial-corrupt-check: true}}": "not defined: -experimental-initial",
	} {
		l.load(server + "\n")
		_, err := provision.Plan(l.context(), l.cluster, l.opts)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err, hint.Of(err)), want) {
			t.Errorf("%s: %v (%s)", server, err, hint.Of(err))
		}
	}
}
