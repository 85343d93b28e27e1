package clusters

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/simulated"
)

// heal repairs the cluster, and requires that it is healthy then.
func (l *lab) heal() *provision.Healing {
	l.t.Helper()
	l.events.reset()
	healing, err := provision.Heal(l.context(), l.cluster, l.opts)
	if err != nil {
		l.fatal(err)
	}
	if !healing.Status.Healthy {
		l.t.Errorf("after the repair: %+v", healing.Status)
	}
	return healing
}

// damage changes a file of the members' data and waits until they have found it.
func (l *lab) damage(hosts ...*simulated.Host) {
	l.t.Helper()
	for _, h := range hosts {
		l.console(h, "systemctl stop musterd; echo broken > /var/lib/muster/member.json; systemctl start --no-block musterd")
	}
	for _, h := range hosts {
		for deadline := time.Now().Add(time.Minute); ; <-time.After(50 * time.Millisecond) {
			if out, _ := h.Console(l.context(), "journalctl -u musterd -n 5 -o cat"); strings.Contains(out, "is damaged") {
				break
			}
			if time.Now().After(deadline) {
				l.t.Fatalf("%s does not find the damage", h.Name())
			}
		}
	}
}

func TestHeal(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	if _, err := provision.Heal(l.context(), l.cluster, l.opts); !errors.Is(err, provision.ErrHealOff) {
		t.Errorf("without heal: true: %v", err)
	}
	hooks, ranHooks := l.hooks("after-replace", "after-certs")
	l.load("heal: true\n" + hooks)
	if got := l.heal(); len(got.Replaced) > 0 || got.Renewed != 0 || len(ran(t, ranHooks)) > 0 {
		t.Errorf("a healthy cluster was changed: %+v", got)
	}

	// A member that was stopped is not replaced.
	l.console(l.hosts[2], "systemctl stop musterd")
	healing, err := provision.Heal(l.context(), l.cluster, l.opts)
	if err != nil || len(healing.Replaced) > 0 || healing.Status.Healthy {
		t.Errorf("with a stopped member: %+v, %v", healing, err)
	}

	l.console(l.hosts[2], "systemctl start musterd")
	l.alarmCorrupt(1)
	if got := l.heal(); !slices.Equal(got.Replaced, []string{"controller-1"}) {
		t.Errorf("wrong data on controller-1: %+v", got)
	}

	w := l.startLoad(0, 1)
	l.damage(l.hosts[2])
	old := l.status()
	l.load("heal: true\n" + hooks + "server: {flags: {heartbeat-interval: \"90\"}}\n")
	if _, err := provision.Heal(l.context(), l.cluster, l.opts); err == nil ||
		!strings.Contains(err.Error(), "the hosts also differ from the inventory: controller-0") {
		t.Errorf("with other changes in the inventory: %v", err)
	}
	l.load("heal: true\n" + hooks)
	got := l.heal()
	if !slices.Equal(got.Replaced, []string{"controller-2"}) || got.Status.ClusterID != old.ClusterID {
		t.Errorf("%+v, in cluster %s", got, old.ClusterID)
	}
	w.MustBeIn(l.client(2))
	l.mustBeDone()
	if got := ran(t, ranHooks); !slices.Contains(got, "after-replace replace test all ok") {
		t.Errorf("hooks: %q", got)
	}

	l.load("heal: true\n" + hooks + "pki: {extraSANs: [new.example]}\n")
	if got := l.heal(); got.Renewed > 0 {
		t.Errorf("a new name is left to apply: %+v", got)
	}
	l.load("heal: true\n" + hooks)
	l.age(12*time.Hour, false)
	if got := l.heal(); len(got.Replaced) > 0 || got.Renewed == 0 ||
		!slices.Equal(ran(t, ranHooks), []string{"after-certs certs renew test all ok"}) {
		t.Errorf("the certificates were not renewed: %+v", got)
	}

	// The disk is broken: the same host has damaged data again.
	l.damage(l.hosts[2])
	if _, err := provision.Heal(l.context(), l.cluster, l.opts); err == nil ||
		!strings.Contains(err.Error(), "controller-2: the data is damaged again") {
		t.Errorf("damaged twice in a day: %v", err)
	}
	l.damage(l.hosts[1])
	if _, err := provision.Heal(l.context(), l.cluster, l.opts); err == nil ||
		!strings.Contains(err.Error(), "only 1 of 3 members have the data") || !strings.Contains(hint.Of(err), "muster recover") {
		t.Errorf("without a quorum: %v", err)
	}
}
