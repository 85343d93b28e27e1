package clusters

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/provision/internal/engine"
)

// No member of a new cluster is ready before the others are there. Whoever
// waits for the first one waits for ever; apply starts all of them.
func TestMembersStartTogether(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	for _, h := range l.hosts {
		l.console(h, "systemctl stop musterd")
	}
	if out, status := l.hosts[0].Console(l.context(), "timeout 2 systemctl start musterd"); status != 124 {
		t.Fatalf("a member alone: exit status %d: %s", status, out)
	}
	l.mustApply()
	begun := 0
	for _, e := range l.events.all() {
		switch {
		case e.Kind == engine.Changed && strings.HasPrefix(e.Text, "started "):
			begun++
		case e.Kind == engine.Started && e.Step == "ready" && begun < 2: // of the first one systemd may still expect to come up
			t.Errorf("%d members were started before the first one was waited for", begun)
		}
	}
}

// How long members may take is a setting, which the error names, and too short
// a time does no harm.
func TestTimeoutIsASetting(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	usual := l.opts.ReadyTimeout
	l.opts.ReadyTimeout = time.Millisecond
	l.mustFail("controller-0: the member was not ready within 1ms (--timeout)")
	l.opts.ReadyTimeout = usual
	l.mustApply()
}

// A program that runs is replaced by another one, and by nothing else.
func TestUpgradeOfARunningMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	id := l.mustApply().Status.ClusterID
	next := t.TempDir()
	for name, more := range map[string]string{"musterd": "what is behind a program's end changes nothing but its hash", "musterctl": ""} {
		text, err := os.ReadFile(filepath.Join(l.opts.BinaryDir, name))
		if err == nil {
			err = os.WriteFile(filepath.Join(next, name), append(text, more...), 0o700)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	l.opts.BinaryDir = next
	report := l.mustApply()
	changed := l.events.texts(engine.Changed)
	if report.Status.ClusterID != id || report.Changes != 2 || len(restarts(changed)) != 1 ||
		!strings.Contains(changed[0], "installed /usr/local/bin/musterd ") {
		t.Errorf("cluster %s, was %s; changes %q", report.Status.ClusterID, id, changed)
	}
	if again := l.mustApply(); again.Changes != 0 {
		t.Errorf("%d changes were left", again.Changes)
	}
}
