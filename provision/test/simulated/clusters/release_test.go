package clusters

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coreos/go-semver/semver"

	"muster/kvserver/report"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/operation/recovery"
	"muster/provision/snapshot"
	"muster/provision/test/support/testenv"
)

func TestOlderMusterDoesNotDowngrade(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	present, later := testenv.Program(t, "musterd"), filepath.Join(l.dir, "musterd")
	content, err := os.ReadFile(present)
	if err != nil {
		t.Fatal(err)
	}
	next := semver.New(report.Release())
	if next.BumpPatch(); len(next.String()) > len(report.Release()) { // the file must keep its size
		next.BumpMinor()
	}
	content = bytes.ReplaceAll(content, []byte("release <"+report.Release()), []byte("release <"+next.String()))
	if err := os.WriteFile(later, content, 0o700); err != nil {
		t.Fatal(err)
	}
	l.load("server: {binary: " + later + "}\n")
	l.mustApply()
	if m := l.status().Members[0]; m.ServerRelease != next.String() || m.Release != report.Release() || !strings.HasPrefix(m.Version, "3.") {
		t.Errorf("status: %+v", m)
	}

	saved, err := l.backup(snapshot.Place{Dir: l.dir})
	if err != nil {
		l.fatal(err)
	}
	l.load("server: {binary: " + present + "}\n")
	for _, verb := range []string{"start", "stop"} {
		l.sh(0, "systemctl "+verb+" musterd")
		if _, err := l.apply(); !strings.Contains(hint.Of(err), "--allow-downgrade") {
			t.Fatalf("after systemctl %s: %v; %s", verb, err, hint.Of(err))
		}
	}
	_, ofRestore := l.restore(saved.Path, agree)
	_, ofRecover := l.recover(provision.RecoverOptions{Confirm: func(recovery.Choice) (bool, error) { return true, nil }})
	if !strings.Contains(hint.Of(ofRestore), "--allow-downgrade") || !strings.Contains(hint.Of(ofRecover), "--allow-downgrade") {
		t.Fatalf("restore: %v; recover: %v", ofRestore, ofRecover)
	}
	l.opts.AllowDowngrade = true
	if m := l.mustApply().Status.Members[0]; m.ServerRelease != report.Release() {
		t.Errorf("after the downgrade: %+v", m)
	}

	l.load("server: {binary: " + later + "}\n")
	l.mustApply()
	l.load("server: {binary: " + present + "}\n")
	if _, err := l.restore(saved.Path, agree); err != nil || l.status().Members[0].ServerRelease != report.Release() {
		t.Errorf("restore has not downgraded the member: %v", err)
	}
}
