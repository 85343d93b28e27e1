package clusters

import (
	"errors"
	"os"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/hint"
)

const dataDir = "/var/lib/muster"

// copyData copies the data of stopped members, and returns a function that sets them back to it.
func (l *lab) copyData(hosts ...int) (setBack func()) {
	l.t.Helper()
	copies := map[string]string{}
	for _, i := range hosts {
		dir := l.hosts[i].Path(dataDir)
		copies[dir] = l.t.TempDir()
		if err := os.CopyFS(copies[dir], os.DirFS(dir)); err != nil {
			l.t.Fatal(err)
		}
	}
	return func() {
		for dir, copied := range copies {
			if err := errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(copied))); err != nil {
				l.t.Fatal(err)
			}
		}
	}
}

func (l *lab) systemctl(verb string, hosts ...int) {
	l.t.Helper()
	for _, i := range hosts {
		l.console(l.hosts[i], "systemctl "+verb+" musterd")
	}
}

func TestAllCommandsNameRecoverForALostMajority(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.load("heal: true\n")
	l.systemctl("stop", 0, 1)
	for _, h := range l.hosts[:2] {
		l.console(h, "rm -rf "+dataDir+"/*")
	}
	l.systemctl("start --no-block", 0, 1)
	l.mustSuggest("muster recover")
	l.doctor().finds(t, "cluster", "only 1 of 3 members have the data", "muster recover")
	_, replacing := provision.ReplaceHosts(l.context(), l.cluster, l.opts, []string{"controller-0", "controller-1"})
	_, healing := provision.Heal(l.context(), l.cluster, l.opts)
	_, applying := l.apply()
	for name, err := range map[string]error{"replace": replacing, "heal": healing, "apply": applying} {
		if err == nil {
			t.Fatalf("%s succeeds", name)
		}
		text := err.Error() + "\n" + hint.Of(err)
		if !strings.Contains(text, "muster recover") || strings.Contains(text, "muster restore") || strings.Contains(text, "muster replace") || strings.Contains(text, "deadline") {
			t.Errorf("%s: %s", name, text)
		}
	}
}

func TestMajorityThatWasSetBack(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.systemctl("stop", 1, 2)
	setBack := l.copyData(1, 2)
	l.systemctl("start --no-block", 1, 2)
	l.mustApply()
	l.put(0, "k1", "acknowledged")
	l.systemctl("stop", 0, 1, 2)
	setBack()
	l.systemctl("start --no-block", 1, 2)
	l.put(1, "k1", "later")
	l.systemctl("start --no-block", 0)

	if f := l.mustSuggest("muster recover --from controller-0").Findings[0]; f.Code != "history-differs" || f.Needs != "choice" {
		t.Errorf("%+v", f)
	}
	if _, err := provision.Replace(l.context(), l.cluster, l.opts, "controller-0"); err == nil ||
		!strings.Contains(err.Error(), "recover --from controller-0") {
		t.Errorf("replace would drop writes without a word: %v", err)
	}
	l.mustRecover(provision.RecoverOptions{From: "controller-0", AboveKnown: true, BumpRevision: 1000})
	if s := l.status(); !s.Healthy || l.keys(2)["k1"] != "acknowledged" {
		t.Errorf("after the recovery: %+v, keys %v", s, l.keys(2))
	}
}

func TestOnlyMemberThatWasSetBack(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.systemctl("stop", 0)
	setBack := l.copyData(0)
	l.systemctl("start --no-block", 0)
	l.put(0, "lost", "v")
	if s := l.status(); !s.Healthy || s.Members[0].History == "" || s.Members[0].Quota == 0 || s.Members[0].DiskSize == 0 || s.Members[0].Release == "" {
		t.Fatalf("%+v", s)
	}
	l.systemctl("stop", 0)
	setBack()
	l.systemctl("start --no-block", 0)
	for _, key := range []string{"a", "b", "c"} { // the revision alone no longer shows it
		l.put(0, key, "v")
	}
	for range 2 {
		l.mustSuggest("muster recover --from controller-0")
	}
	l.mustFail("the members were rolled back")
	l.mustRecover(provision.RecoverOptions{From: "controller-0", AboveKnown: true, BumpRevision: 1000})
	if s := l.status(); !s.Healthy {
		t.Errorf("%+v", s)
	}
	if c := l.doctor(); len(c.Aside) != 1 || c.Aside[0].Bytes == 0 || !strings.Contains(c.Aside[0].Delete, "rm -rf "+dataDir+".before-restore-") {
		t.Errorf("doctor lists %+v", c.Aside)
	}

	if err := os.RemoveAll(l.cluster.PKI.Dir); err != nil {
		t.Fatal(err)
	}
	l.mustSuggest("muster certs recover")
}
