package clusters

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/wait"
	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/simulated"
)

// files returns the hosts whose etcd has more than 100 MiB free in its file, and the leader.
func (l *lab) files(clients []*clientv3.Client) (fragmented []string, leader string) {
	l.t.Helper()
	for i, client := range clients {
		status, err := client.Status(l.context(), client.Endpoints()[0])
		if err != nil {
			l.fatal(err)
		}
		if status.DbSize-status.DbSizeInUse > 100<<20 {
			fragmented = append(fragmented, l.hosts[i].Name())
		}
		if status.Leader == status.Header.MemberId {
			leader = l.hosts[i].Name()
		}
	}
	return fragmented, leader
}

func (l *lab) fragment(clients []*clientv3.Client) {
	l.t.Helper()
	put := func(value string) int64 {
		answer, err := clients[0].Put(l.context(), "large", value)
		if err != nil {
			l.fatal(err)
		}
		return answer.Header.Revision
	}
	for range 110 {
		put(strings.Repeat("x", 1<<20))
	}
	if _, err := clients[0].Compact(l.context(), put("small"), clientv3.WithCompactPhysical()); err != nil {
		l.fatal(err)
	}
	wait.Eventually(l.t, "free pages", func() bool {
		put("small") // etcd counts them at a later commit
		fragmented, _ := l.files(clients)
		return len(fragmented) == len(clients)
	})
}

// killsAtHook stops the member of each host whose hook runs.
type killsAtHook struct {
	*lab
	killed []*simulated.Host
}

func (k *killsAtHook) Report(e engine.Event) {
	for _, h := range k.hosts {
		if e.Step == "hook" && e.Host == h.Name() {
			k.console(h, "systemctl stop musterd")
			k.killed = append(k.killed, h)
		}
	}
}

func TestHealDefragmentsEtcd(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	settings := "heal: true\nserver: {binary: " + buildEtcd(t) + "}\n"
	l.load(settings)
	l.mustApply()
	clients := []*clientv3.Client{l.client(0), l.client(1), l.client(2)}
	l.fragment(clients)

	l.console(l.hosts[2], "systemctl stop musterd")
	if got, err := provision.Heal(l.context(), l.cluster, l.opts); err != nil || len(got.Defragmented) > 0 {
		t.Fatalf("with a stopped member: %+v, %v", got, err)
	}
	l.console(l.hosts[2], "systemctl start musterd")
	l.mustApply()

	// A member that dies at its turn keeps heal from the others.
	l.load(settings + "hooks: [{on: before-host, run: echo turn}]\n")
	dying, killer := l.opts, &killsAtHook{lab: l}
	dying.Reporter = killer
	_, err := provision.Heal(l.context(), l.cluster, dying)
	if err == nil || len(killer.killed) != 1 || !strings.Contains(err.Error(), "the defragmentation is not known to have ended") {
		t.Fatalf("after the death of %d members: %v", len(killer.killed), err)
	}
	l.console(killer.killed[0], "systemctl start musterd")
	l.load(settings)
	l.mustApply()

	fragmented, leader := l.files(clients)
	full := l.hosts[slices.IndexFunc(l.hosts, func(h *simulated.Host) bool { return h.Name() != leader })]
	full.Inject(simulated.Faults{FreeSpace: 600 << 20})
	w := l.startLoad(0, 1, 2)
	w.Await(3)
	l.events.reset()
	got, err := provision.Heal(l.context(), l.cluster, l.opts)
	if err != nil {
		l.fatal(err)
	}
	left, _ := l.files(clients)
	if len(fragmented) != 3 || len(got.Defragmented) != 2 || got.Defragmented[1] != leader || !slices.Equal(left, []string{full.Name()}) {
		t.Errorf("of %v with the leader %s, heal took %v and left %v", fragmented, leader, got.Defragmented, left)
	}
	if warnings := fmt.Sprint(l.events.texts(engine.Warning)); !strings.Contains(warnings, "not defragmented: its disk has only") {
		t.Errorf("the warnings: %s", warnings)
	}

	full.Inject(simulated.Faults{})
	if got := l.heal(); !slices.Equal(got.Defragmented, []string{full.Name()}) {
		t.Errorf("with room on the disk: %v", got.Defragmented)
	}
	if got := l.heal(); len(got.Defragmented) > 0 {
		t.Errorf("defragmented again: %v", got.Defragmented)
	}
	w.Await(3)
	t.Logf("the longest pause of the writes: %+v", w.TakeOutage())
	w.MustBeIn(clients[0])
}
