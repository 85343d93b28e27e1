package clusters

import (
	"fmt"
	"os"
	"testing"

	"muster/provision"
)

func TestApplyGivesUpAChangeThatHasBlockedWrites(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.put(0, "k1", "v")
	l.accepts(provision.Outage)
	for _, stopped := range []bool{true, false} {
		l.load("server: {binary: " + buildEtcd(t) + "}\n")
		l.crash("systemctl stop", func() error { _, err := l.apply(); return err })
		if l.systemctl("restart", 0); stopped {
			l.systemctl("stop", 0)
		}
		l.load("")
		l.mustApply()
		l.put(0, "k1", "again")
		l.mustBeDone()
	}
}

func TestApplyChangesTheServerOfStaticPods(t *testing.T) {
	t.Parallel()
	l := newStackedLab(t, 3)
	l.mustApply()
	l.accepts(provision.Outage)
	var keys []string
	for i, server := range []string{"server: {binary: " + buildEtcd(t) + "}\n", ""} {
		keys = append(keys, fmt.Sprint("k", i))
		revision := l.put(0, keys[i], "v")
		l.load(stacked + server)
		l.mustApply()
		l.mustHaveKeys(keys...)
		if now := l.put(0, keys[i], "again"); now <= revision || now > revision+100 {
			t.Errorf("with %q, the revision has gone from %d to %d", server, revision, now)
		}
		for _, h := range l.hosts {
			if _, err := os.Stat(h.Path(l.cluster.Hosts[0].Server.DataDir + "/member.json")); (err == nil) != (server == "") {
				t.Errorf("with %q, the file of musterd: %v", server, err)
			}
		}
		l.mustBeDone()
	}
}
