package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/kvserver/test/support/writer"
	"muster/provision/test/support/testenv/realhost"
)

func (l *life) do(job string) {
	count := len(l.controllers)
	map[string]func(){
		reboot:   l.reboot,
		grow:     func() { l.changeControllers(l.newControllers(membersAfter(grow, count)-count), nil) },
		shrink:   func() { l.changeControllers(nil, l.someControllers(count-membersAfter(shrink, count))) },
		move:     func() { l.move(l.stacked) },
		stepwise: func() { l.move(true) },
		remove:   l.remove,
		replace:  l.replace,
		renew:    func() { l.changes(certificates("server"), l.forEachCluster("certs renew --all")...) },
		rotate:   func() { l.changes(certificates("ca"), "certs rotate-ca --yes") },
		setting:  l.changeQuota,
		upgrade:  l.upgrade,
		verify:   l.verify,
		restore:  l.restore,

		readdress: l.changeNetwork,
	}[job]()
}

func certificates(name string) string {
	return "find /etc/muster* /etc/kubernetes -name " + name + ".crt -exec sha256sum {} + 2>/dev/null || true"
}

// onMembers runs a script for each member of a controller, whose process is $pid.
func onMembers(script string) string {
	return "for pid in $(" + memberProcess + "); do " + script + "; done"
}

// changes runs commands that must change every line that a script prints on the controllers.
func (l *life) changes(script string, commands ...string) {
	var before []string
	for _, m := range l.controllers {
		before = append(before, m.Must(script))
	}
	for _, command := range commands {
		l.muster(command)
	}
	for i, m := range l.controllers {
		after := m.Must(script)
		if before[i] == "" || after == "" || slices.ContainsFunc(slices.Collect(strings.Lines(before[i])), func(line string) bool { return strings.Contains(after, line) }) {
			l.fatalf("after muster %s, %s has %q, and had %q", commands[0], m.Name, after, before[i])
		}
	}
}

func (l *life) forEachCluster(command string) (all []string) {
	for _, cluster := range l.clusters() {
		all = append(all, command+" --cluster "+cluster)
	}
	return all
}

func (l *life) someControllers(count int) (chosen []*realhost.Host) {
	for _, i := range l.random.Perm(len(l.controllers))[:count] {
		chosen = append(chosen, l.controllers[i])
	}
	return chosen
}

func without(all, left []*realhost.Host) []*realhost.Host {
	return slices.DeleteFunc(slices.Clone(all), func(m *realhost.Host) bool { return slices.Contains(left, m) })
}

func (l *life) reboot() {
	for _, m := range l.controllers {
		m.Must("systemd-inhibit --list | grep grace")
	}
	l.changes("cat /proc/sys/kernel/random/boot_id", "exec --rolling --yes --cluster "+mainCluster+" -- 'systemctl reboot'")
}

// move replaces all controllers. A stacked cluster needs two edits, between which its control plane moves.
func (l *life) move(twoEdits bool) {
	old, arriving := l.controllers, l.newControllers(len(l.controllers))
	if twoEdits {
		l.changeControllers(arriving, nil)
		arriving = nil
	}
	l.changeControllers(arriving, old)
}

// changeControllers is one edit of the inventory.
func (l *life) changeControllers(arriving, leaving []*realhost.Host) {
	l.vacate(leaving)
	l.controllers = slices.Concat(without(l.controllers, leaving), arriving)
	l.listControllers()
	if len(arriving) > 0 {
		l.muster("trust --yes")
	}
	if l.pods && l.apart && !l.events && len(arriving) == 0 {
		l.applyWithFalseMembers()
	}
	l.muster("apply --yes")
}

// applyWithFalseMembers lets something else answer a kube-apiserver at the addresses of the members that stay.
// It does not become ready with them, and must get its manifest back.
func (l *life) applyWithFalseMembers() {
	const folder = "cd " + manifests + "; ls -A; cat *"
	m := l.plane.machines()[0]
	before := m.Must(folder)
	m.Must("systemd-run --unit false-member systemd-socket-activate --accept --listen 2379 true; until ss -ltn | grep -q :2379; do sleep 0.1; done")
	undo := l.divertClients(m)
	out, err := l.try("apply --yes --timeout 15s")
	if err == nil || !strings.Contains(out, "it has its old manifest again") || strings.Contains(out, "removed the member") || m.Must(folder) != before {
		l.fatalf("the manifest on %s was not put back: %v", m.Name, err)
	}
	m.Must("systemctl stop false-member")
	undo()
}

// vacate does the part of kubeadm join and kubeadm reset: the control plane of a stacked cluster
// goes to the nodes that stay. That of an external cluster stays on its machines.
func (l *life) vacate(leaving []*realhost.Host) {
	if !l.stacked {
		return
	}
	for _, m := range l.plane.machines() {
		if !slices.Contains(leaving, m) {
			continue
		}
		if free := without(without(l.controllers, leaving), l.plane.machines()); len(free) > 0 {
			l.plane.start(free[0])
		}
		l.plane.stop(m)
	}
}

func (l *life) remove() {
	leaving := l.someControllers(1)
	l.vacate(leaving)
	printed := ""
	for _, cluster := range l.clusters() {
		printed += l.muster("remove --yes --cluster " + cluster + " " + memberName(cluster, leaving[0]))
	}
	l.controllers = without(l.controllers, leaving)
	l.listControllers()
	l.trustIfAsked(printed)
}

// replace loses a machine, or only the data if the machine has a kube-apiserver.
func (l *life) replace() {
	lost := l.someControllers(1)[0]
	if slices.Contains(l.plane.machines(), lost) {
		l.logf("%s loses its data", lost.Name)
		lost.Must(onMembers(`kill -STOP $pid; dir=$(tr '\0=' '\n\n' </proc/$pid/cmdline | grep -A1 -x -e --data-dir | tail -n 1); find "$dir" -mindepth 1 -delete; kill -KILL $pid`))
	} else {
		l.logf("%s is lost", lost.Name)
		lost.PowerOff()
		l.controllers[slices.Index(l.controllers, lost)] = l.newMachine(lost.Name, l.stacked)
		l.listControllers()
		l.muster("trust --yes")
	}
	for _, cluster := range l.clusters() {
		l.muster("replace --yes --cluster " + cluster + " " + memberName(cluster, lost))
	}
}

func (l *life) changeQuota() {
	all := l.readInventory()
	for _, d := range all {
		size := 2
		fmt.Sscanf(fmt.Sprint(d["quota"]), "%dGiB", &size)
		d["quota"] = fmt.Sprint(size-1, "GiB")
	}
	l.writeInventory(all)
	l.changes(onMembers(`tr '\0' ' ' </proc/$pid/cmdline; echo`), "apply --yes")
}

// upgrade installs the programs under test. If the members have them, a changed copy is the next release.
func (l *life) upgrade() {
	if l.released {
		l.usePrograms(*programs)
		l.released = false
	}
	l.Must("echo next release >>bin/musterd")
	l.changes(onMembers("tail -c 4096 /proc/$pid/exe | cksum"), "apply --yes")
}

func (l *life) verify() {
	l.muster("backup verified.db --cluster " + mainCluster)
	l.muster("backup verify verified.db --cluster " + mainCluster)
	l.Must("rm verified.db*")
}

// restore goes back to before a rollout, from a snapshot or from the continuous backup.
func (l *life) restore() {
	w := l.writers[writer.ConfigMaps]
	saved, source := w.Acknowledged(), fmt.Sprintf("before-%d.db", l.random.Uint32())
	point := time.Now().Truncate(time.Second).Add(time.Second)
	fromFile := l.random.IntN(2) == 0
	if fromFile {
		l.muster("backup " + source + " --cluster " + mainCluster)
	} else {
		source = "--at " + point.Format(time.RFC3339)
		l.awaitBackup(point)
	}
	l.kubernetesWorks()
	later := w.Acknowledged()
	l.muster("restore " + source + " --cluster " + mainCluster + " --yes-lose-writes " + mainCluster)
	w.KeepOnly(saved)
	l.within(settlePatience, func() error {
		found, err := writer.ConfigMaps.Stored(apiOf(l.plane.machines()[0]))
		for name := range later {
			if found[name] == "" {
				return err
			}
		}
		return fmt.Errorf("the restore has kept all %d writes up to its start", len(later))
	})
}
