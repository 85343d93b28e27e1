package clusters

import (
	"fmt"
	"strings"
	"testing"

	"muster/kvserver/test/support/wait"
	"muster/provision"
	"muster/provision/internal/operation/recovery"
	"muster/provision/snapshot"
)

// After the restore of Kubernetes' manual, no command goes back to the earlier data by itself.
func TestRestoredByHand(t *testing.T) {
	t.Parallel()
	const (
		restore = "etcdctl --endpoints https://127.0.0.1:1 snapshot restore /root/s.db --data-dir "
		edit    = `; text=$(cat "$file"); printf '%s\n' "${text%%"$old"*}$old-restored${text#*"$old"}" >/root/new; mv -fT /root/new "$file"`
	)
	for name, script := range map[string]string{
		"pod":       restore + "/var/lib/etcd-restored; file=/etc/kubernetes/manifests/etcd.yaml old=data-dir=/var/lib/etcd" + edit,
		"unit":      restore + "/var/lib/muster-restored; file=/etc/systemd/system/musterd.service old='data-dir /var/lib/muster'" + edit + "; systemctl daemon-reload; systemctl restart musterd",
		"member":    restore + "/root/d; systemctl stop musterd; rm /var/lib/muster/member; mv -fT /root/d/member /var/lib/muster/member; systemctl start musterd",
		"directory": "systemctl stop musterd; mv -fT /var/lib/muster /root/old; " + restore + "/var/lib/muster; systemctl start --no-block musterd",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var l *lab
			if name == "pod" {
				l = newStackedLab(t, 1)
			} else {
				l = newLab(t, 1)
			}
			l.mustApply()
			l.put(0, "k1", "saved")
			l.mustBackup(snapshot.Place{Dir: l.hosts[0].Path("/root"), File: "s.db"})
			l.put(0, "k1", "mistake")
			l.sh(0, "set -e; "+script)
			wait.Eventually(t, "status offers to take the data over", func() bool {
				status, err := provision.GetStatus(l.context(), l.cluster, l.opts)
				if err != nil || len(status.Findings) == 0 {
					return false
				}
				if command, ok := strings.CutPrefix(status.Findings[0].Next, "muster exec controller-0 -- "); ok {
					l.sh(0, "eval "+command)
				}
				return status.Findings[0].Code == "restored-by-hand" && status.Findings[0].Next == "muster recover --from controller-0"
			})
			l.put(0, "k2", "later")
			l.mustFail("muster recover --from controller-0")
			if advice := fmt.Sprint(l.doctor().Findings); strings.Contains(advice, "muster apply") {
				t.Errorf("doctor: %s", advice)
			}
			if _, err := provision.Recover(l.context(), l.cluster, l.opts,
				provision.RecoverOptions{From: "controller-0", Confirm: func(recovery.Choice) (bool, error) { return true, nil }}); err != nil {
				l.fatal(err)
			}
			if keys := l.keys(0); keys["k1"] != "saved" || keys["k2"] != "later" {
				t.Errorf("the keys are %v", keys)
			}
			l.mustBeDone()
		})
	}
}

func TestToolsOfTheHostAreNotHidden(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	const install = "mkdir -p /usr/bin; echo >/usr/bin/$tool; chmod 0755 /usr/bin/$tool"
	l.sh(0, "tool=etcdctl; "+install)
	l.mustApply()
	l.sh(0, "test ! -e /usr/local/bin/etcdctl && test -L /usr/local/bin/etcdutl")
	l.sh(0, "tool=etcdutl; "+install)
	l.mustApply()
	l.sh(0, "test ! -e /usr/local/bin/etcdutl")
	l.mustBeDone()
}
