package question

import (
	"strings"
	"testing"

	"muster/pki"
	"muster/provision"
	"muster/provision/archive"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/provision/snapshot"
)

func clusterOf(names ...string) *inventory.Cluster {
	c := &inventory.Cluster{Name: "prod"}
	for _, name := range names {
		c.Hosts = append(c.Hosts, inventory.Host{Name: name, Address: name})
	}
	return c
}

// TestScreens has the usual form of each command. These are the facts that depend on the state of the cluster.
func TestFacts(t *testing.T) {
	three, one := clusterOf("a", "b", "c"), clusterOf("a")
	one.Server.Binary = "etcd"
	stacked := clusterOf("a", "b", "c")
	stacked.Topology = inventory.Stacked
	restoring := func(origin string, now *provision.CurrentState, l provision.Loss) Form {
		l.Snapshot, l.Origin, l.Current = snapshot.Contents{Revision: 40, Keys: 2}, snapshot.Origin{ClusterID: origin}, now
		return Restore(three, l, "", 1000)
	}
	at := func(id string, revision int64) *provision.CurrentState {
		return &provision.CurrentState{ClusterID: id, Revision: revision, Keys: 3}
	}
	replacing := func(changes ...plan.Change) Form {
		f, _ := Replace(three, []string{"c"}, &plan.Plan{Changes: changes})
		return f
	}
	copies := []provision.RecoveryCopy{{Host: "a"}, {Host: "b", Differs: true}}
	ofTwo := []provision.RecoveryCopy{{Host: "a", Voters: 2}, {Host: "b", Voters: 2}}
	unit := []provision.TakeoverHost{{Installer: "kubespray"}}
	for _, test := range []struct {
		form Form
		want string
	}{
		{restoring("a1", nil, provision.Loss{}), "lost:   all writes since the snapshot; their number is unknown"},
		{restoring("a1", at("a1", 43), provision.Loss{Further: []string{"x"}, OfCurrent: "x"}), "since the snapshot (3 keys -> 2)\n  pause:"},
		{restoring("a1", at("a1", 43), provision.Loss{Further: []string{"x"}}), "3 revisions since the snapshot (3 keys -> 2)\n  lost:   x\n"},
		{restoring("a1", at("a1", 40), provision.Loss{}), "lost:   only what clients write from now on\n"},
		{restoring("a1", at("b2", 41), provision.Loss{}), "lost:   all present data: the snapshot is from another cluster"},
		{restoring("", at("b2", 41), provision.Loss{}), "lost:   everything that is not in the snapshot"},
		{restoring("a1", at("b2", 143), provision.Loss{Begins: 140}), "pass --bump-revision 1103,"},
		{restoring("a1", nil, provision.Loss{Newer: &provision.NewerState{Host: "b"}}), "NEWER DATA on b: muster recover keeps it"},
		{restoring("a1", nil, provision.Loss{Newer: &provision.NewerState{Host: "b", Outvoted: true}}), "muster recover --from b keeps it"},
		{Recover(three, provision.RecoveryChoice{Copies: copies, Without: []string{"c"}}),
			"only the lost members had\n  lost:   the writes on b, which has another timeline"},
		{Recover(three, provision.RecoveryChoice{Copies: copies}), "lost:   the writes that the copy on a lacks\n"},
		{Recover(three, provision.RecoveryChoice{Copies: ofTwo[:1]}), "only the lost members had"},
		{Recover(three, provision.RecoveryChoice{Copies: ofTwo, Without: []string{"c"}}), "lost:   the writes that the copy on a lacks\n"},
		{Recover(three, provision.RecoveryChoice{Copies: copies, Backup: &archive.Span{History: "a.1"}}),
			"muster restore --history a.1 keeps them"},
		{Remove(three, "c", provision.Outlook{Members: 1, Others: 4, Working: 4}, false), "after:  4 members; tolerates 1 failure"},
		{Remove(three, "c", provision.Outlook{Members: 1, Others: 4, Working: 3}, false), "4 members, 3 known to work: ONE FAILURE"},
		{Remove(three, "c", provision.Outlook{Others: 3, Working: 3}, true),
			"no member of prod\n  hosts:  c\n  lost:   the data and the scheduled snapshots on this host"},
		{Reset(three, provision.Outlook{}, true), "undo:   from a snapshot with all writes"},
		{Reset(three, provision.Outlook{Silent: true}, true), "pause:  it may serve"},
		{Reset(one, provision.Outlook{Copy: true, Serves: true}, true), "Erase this copy of prod\n"},
		{Reset(one, provision.Outlook{Elsewhere: true, Voters: 2, Others: 1, Working: 1}, true), "TOO FEW FOR A QUORUM\n  note:   THEIR MEMBERS"},
		{replacing(plan.Change{Action: plan.Create, Name: "hosts/c/peer.crt"}, plan.Change{Host: "c"}), "Replace 1 member of prod\n"},
		{replacing(plan.Change{Action: plan.Restart, Host: "a"}), "and make the changes above"},
		{replacing(plan.Change{Action: plan.Note, Kind: plan.Member, Name: "a"}), "3 members, 2 known to work"},
		{Adopt(one, provision.Takeover{InPlace: true}, false), "pause:  while a member restarts"},
		{Adopt(three, provision.Takeover{InPlace: true, Hosts: unit}, false), "undo:   none once the adoption has ended"},
		{Rotate([]*inventory.Cluster{three, one}, pki.Dropping, 0), "pause:  while a member restarts\n  after:  1 member;"},
		{Rotate([]*inventory.Cluster{stacked}, pki.Trusting, 1), "pause:  KUBERNETES STOPS"},
		{Rotate([]*inventory.Cluster{stacked}, pki.Issuing, 1), "pause:  none\n"},
		{Rotate([]*inventory.Cluster{stacked}, pki.Dropping, 2), "pause:  none\n"},
		{Recover(stacked, provision.RecoveryChoice{Copies: copies}), "for Kubernetes, until a kube-apiserver has restarted"},
	} {
		if got := test.form.Text(); !strings.Contains(got, test.want) {
			t.Errorf("%q is not in\n%s", test.want, got)
		}
	}
}

func TestResetAsksForTheName(t *testing.T) {
	for _, test := range []struct {
		data, isCopy bool
		want         string
	}{{true, false, "prod"}, {true, true, ""}, {false, false, ""}} {
		if got := Reset(clusterOf("a"), provision.Outlook{Copy: test.isCopy}, test.data).Name; got != test.want {
			t.Errorf("%+v asks for %q", test, got)
		}
	}
}

func TestFiles(t *testing.T) {
	got := Files(map[string][]string{"a": {"/x", "/y"}, "c": {"/x", "/y"}, "b": {"/x"}})
	if want := "to remove from a, c:\n  /x\n  /y\nto remove from b:\n  /x\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestEffectOf(t *testing.T) {
	for want, scripts := range map[Effect][]string{
		{}: {
			"uptime", "last reboot", "echo reboot", "grep 'a; reboot' log", "test -e /run/reboot-required", "shutdown -c", "reboot --help",
			"systemctl status musterd", "systemctl restart musterd-backup.timer", "systemctl restart kubelet", "systemctl disable musterd",
			"sudo last reboot", "needs-restarting -r", "pkill -0 musterd", "systemctl stop musterd-events", "'",
		},
		{Member: true, Machine: true}: {
			"reboot", "/sbin/reboot -f", "apt-get upgrade && reboot", "if test -e /run/reboot-required; then reboot; fi", "shutdown -r +1",
			"systemctl reboot", "init 6", "sudo -n reboot", "sudo -u root reboot", "nohup sh -c 'sleep 1; reboot' &", "A=b reboot",
			"systemd-run --on-active=5 reboot",
		},
		{Member: true}: {"timeout 5 systemctl restart musterd.service", "service musterd restart", "pkill -9 etcd"},
		{Member: true, Machine: true, Lasts: true}: {"poweroff", "shutdown now", "bash -ec \"halt\""},
		{Member: true, Lasts: true}:                {"systemctl stop 'muster*'", "systemctl disable --now musterd"},
	} {
		for _, script := range scripts {
			if got := EffectOf(clusterOf("a"), []string{script}); got != want {
				t.Errorf("%q has effect %+v, want %+v", script, got, want)
			}
		}
	}
	events := &inventory.Cluster{Instance: "events"}
	if EffectOf(events, []string{"systemctl", "stop", "musterd-events"}) != (Effect{Member: true, Lasts: true}) ||
		EffectOf(events, []string{"echo", "; reboot"}) != (Effect{}) {
		t.Error("a program with arguments is misread")
	}
}
