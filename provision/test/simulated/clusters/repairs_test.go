package clusters

import (
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/simulated"
)

// apply changes only what differs from the inventory. Each row leaves a healthy cluster for the next one.
func TestApplyRepairs(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	first := l.mustApply()
	if first.Changes == 0 || first.Status.ClusterID == "" {
		t.Errorf("the first apply reports %d changes and the cluster ID %q", first.Changes, first.Status.ClusterID)
	}
	const editUnit = "echo changed >> /etc/systemd/system/musterd.service"
	briefSocket := func(listing int) func() {
		return func() {
			l.systemctl("stop", 0)
			l.hosts[0].Inject(simulated.Faults{BriefSocketAt: listing})
		}
	}
	for _, c := range []struct {
		name  string
		cause func()
		want  []string
	}{
		{"second run", func() {}, nil},
		{"edited unit", func() { l.sh(1, editUnit) },
			[]string{"controller-1: wrote /etc/systemd/system/musterd.service", "controller-1: restarted musterd.service"}},
		{"restart beside a stopped member", func() { l.sh(1, editUnit); l.systemctl("stop", 2) },
			[]string{"controller-2: started musterd.service", "controller-1: wrote /etc/systemd/system/musterd.service", "controller-1: restarted musterd.service"}},
		{"modes and owners", func() {
			l.sh(0, "chmod 0644 /etc/muster/pki/server.key; chown root:root /var/lib/muster; chmod 0700 /usr/local/bin/musterctl; rm /usr/local/bin/etcdutl")
		}, []string{
			"controller-0: set /var/lib/muster to mode 0700 and owner muster:muster",
			"controller-0: set /usr/local/bin/musterctl to mode 0755 and owner root:root",
			"controller-0: linked /usr/local/bin/etcdutl to musterctl",
			"controller-0: set /etc/muster/pki/server.key to mode 0640 and owner root:muster",
		}},
		// The new process is no other program that uses the ports.
		{"member starts while the host is asked", func() { l.hosts[0].Inject(simulated.Faults{RestartBefore: "ss "}) }, nil},
		// A member that fails at every start has its ports for a moment, and ss may not find its process.
		{"brief socket in the first list", briefSocket(1), []string{"controller-0: started musterd.service"}},
		{"brief socket in the second list", briefSocket(2), []string{"controller-0: started musterd.service"}},
	} {
		l.row(c.name, func(t *testing.T) {
			c.cause()
			if report := l.mustApply(); report.Status.ClusterID != first.Status.ClusterID || report.Changes != len(c.want) {
				t.Errorf("%d changes in cluster %s, want %d in %s", report.Changes, report.Status.ClusterID, len(c.want), first.Status.ClusterID)
			}
			if changed := l.events.texts(engine.Changed); !slices.Equal(changed, c.want) {
				t.Errorf("changes %q, want %q", changed, c.want)
			}
		})
	}
	l.row("missing program", func(t *testing.T) {
		l.console(l.hosts[0], "systemctl stop musterd && rm /usr/local/bin/musterd && systemctl start --no-block musterd")
		if s := l.status(); len(s.Findings) == 0 || s.Findings[0].Next != "muster apply" ||
			!strings.Contains(s.Findings[0].What, "without its binary") {
			t.Errorf("%+v", s.Findings)
		}
		l.mustApply()
		l.mustBeDone()
	})
	for script, code := range map[string]string{
		"chown root:root /etc/muster/pki/peer.key":  "would-not-start",
		"mv /usr/local/bin/musterd /srv-musterd":    "would-not-start",
		"rm /etc/muster/pki/server.crt":             "would-not-start",
		"systemctl disable musterd":                 "would-not-start",
		"chmod 0644 /etc/muster/pki/peer.key":       "installation-differs",
		"rm /etc/muster/pki/healthcheck-client.key": "installation-differs",
	} {
		l.row("status after "+script, func(t *testing.T) {
			l.console(l.hosts[1], script)
			named := func(f provision.Finding) bool {
				return f.Code == code && f.Where == "controller-1" && f.Next == "muster apply"
			}
			if s := l.status(); !s.Healthy || !slices.ContainsFunc(s.Findings, named) {
				t.Errorf("want the warning %s: %+v", code, s.Findings)
			}
			l.mustApply()
			if s := l.status(); slices.ContainsFunc(s.Findings, named) {
				t.Errorf("after apply: %+v", s.Findings)
			}
		})
	}
	l.row("changed flag", func(t *testing.T) {
		l.load("server:\n  flags: {heartbeat-interval: \"150\"}\n")
		if id := l.mustApply().Status.ClusterID; id != first.Status.ClusterID {
			t.Errorf("cluster %s became %s", first.Status.ClusterID, id)
		}
		if changed := l.events.texts(engine.Changed); len(restarts(changed)) != 3 || len(changed) != 6 {
			t.Errorf("changes: %q", changed)
		}
		if unit := l.sh(0, "cat /etc/systemd/system/musterd.service"); !strings.Contains(unit, "--heartbeat-interval=150") {
			t.Errorf("unit:\n%s", unit)
		}
		l.mustBeDone()
	})
	l.row("links to a directory and a program", func(t *testing.T) {
		l.sh(0, "mkdir -p /srv && mv -fT /etc/muster /srv/muster && ln -sfn /srv/muster /etc/muster && mv -fT /usr/local/bin/musterctl /srv/musterctl && ln -sfn /srv/musterctl /usr/local/bin/musterctl")
		l.mustBeDone()
		l.sh(0, "chmod 0700 /srv/muster /srv/musterctl")
		if report := l.mustApply(); report.Changes != 2 {
			t.Errorf("changes %q", l.events.texts(engine.Changed))
		}
		l.mustBeDone()
	})
}
