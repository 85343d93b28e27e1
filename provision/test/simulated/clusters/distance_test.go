package clusters

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"muster/provision/internal/engine"
	"muster/provision/simulated"
	"muster/provision/test/support/testenv"
)

// far is a link that muster takes for slow.
var far = simulated.Faults{RoundTrip: 35 * time.Millisecond}

// useLargePrograms installs new launchers that are large enough to be copied between hosts.
func (l *lab) useLargePrograms() {
	l.t.Helper()
	l.opts.BinaryDir = l.t.TempDir()
	for _, name := range []string{"musterd", "musterctl"} {
		content, err := os.ReadFile(filepath.Join(testenv.Launchers(l.t), name))
		noise := make([]byte, 2<<20)
		_, _ = rand.Read(noise)
		content = slices.Concat(content, noise, make([]byte, 2<<20))
		if err := errors.Join(err, os.WriteFile(filepath.Join(l.opts.BinaryDir, name), content, 0o600)); err != nil {
			l.t.Fatal(err)
		}
	}
}

// putLargeValues writes 6 MB that compress well.
func (l *lab) putLargeValues() {
	for i := range 6 {
		l.put(0, fmt.Sprint("k", i), strings.Repeat(rand.Text(), 40_000))
	}
}

func (l *lab) takeTraffic() (sum simulated.Traffic) {
	for _, h := range l.hosts {
		t := h.TakeTraffic()
		sum.Connections += t.Connections
		sum.Sessions += t.Sessions
		sum.Forwards += t.Forwards
		sum.Received += t.Received
		sum.Sent += t.Sent
	}
	return sum
}

// pollCounter is a debug log that counts the sessions of the wait for a member or a copy. Their number depends on the load.
type pollCounter struct {
	atomic.Int64
	bySFTP atomic.Int64 // files
}

func (c *pollCounter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(`command="read the journal"`)) {
		c.Add(2) // with the state of the unit
	}
	if bytes.Contains(line, []byte(`command="read the size of /var/lib/.muster-new-`)) {
		c.Add(1)
	}
	if bytes.Contains(line, []byte("carrier=sftp")) {
		c.bySFTP.Add(1)
	}
	return len(line), nil
}

// TestTraffic fails if a command needs more of a slow link than before. Raise a limit only for a new
// reading or change that cannot share a session or a connection.
func TestTraffic(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.injectAll(far)
	l.countsTraffic = true
	var polls pollCounter
	l.opts.SSH.Log = slog.New(slog.NewTextHandler(&polls, &slog.HandlerOptions{Level: slog.LevelDebug}))
	check := func(command string, sessions, forwards, kbToHosts, kbFromHosts int64) {
		t.Helper()
		got, waiting := l.takeTraffic(), polls.Swap(0)
		const pollBytes = 4000
		got.Sessions, got.Received, got.Sent = got.Sessions-waiting, got.Received-waiting*pollBytes, got.Sent-waiting*pollBytes
		t.Logf("%s: %+v, without %d sessions that wait", command, got, waiting)
		limit := simulated.Traffic{Connections: 3, Sessions: sessions, Forwards: forwards, Received: kbToHosts * 1000, Sent: kbFromHosts * 1000}
		if got.Connections > limit.Connections || got.Sessions > limit.Sessions || got.Forwards > limit.Forwards || got.Received > limit.Received || got.Sent > limit.Sent {
			t.Errorf("%s: the limit is %+v; notes: %q", command, limit, l.events.texts(engine.Note))
		}
	}
	l.useLargePrograms()
	l.mustApply()
	check("first apply", 91, 16, 6000, 170)
	l.mustApply()
	check("apply without changes", 25, 17, 150, 210)
	l.status()
	check("status", 16, 23, 130, 160)
	l.useLargePrograms()
	l.mustApply()
	check("upgrade", 60, 29, 6000, 275)
	l.putLargeValues()
	saved := l.saveSnapshot()
	check("backup", 3, 5, 30, 100)
	l.mustRestore(saved, agree)
	check("restore", 120, 40, 360, 360)
	if got := polls.bySFTP.Load(); got != 7 {
		t.Errorf("SFTP has carried %d files, want two binaries twice, one snapshot, and the replaced state with its manifest", got)
	}
	l.mustBeTidy()
}

func TestHostsThatCannotCopyGetUploads(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	mustNote := func(texts ...string) {
		t.Helper()
		for _, text := range texts {
			if notes := strings.Join(l.events.texts(engine.Note), "\n"); !strings.Contains(notes, text) {
				t.Errorf("no note has %q:\n%s", text, notes)
			}
		}
		l.mustBeTidy()
	}
	l.injectAll(far)
	l.useLargePrograms()
	l.hosts[0].Inject(simulated.Faults{RoundTrip: far.RoundTrip, DropBefore: "chmod 0700 /var/tmp/muster-upload"})
	l.mustFail("controller-0", "run the same command again")

	l.useLargePrograms()
	l.hosts[1].Inject(simulated.Faults{RoundTrip: far.RoundTrip, FailCommands: map[string]string{"openssl": "not found"}})
	l.mustApply()
	mustNote("controller-1: cannot copy from controller-0")
	l.putLargeValues()
	l.mustRestore(l.saveSnapshot(), agree)
	mustNote("controller-1: cannot copy from controller-0")

	l.useLargePrograms()
	l.hosts[0].Inject(simulated.Faults{RoundTrip: far.RoundTrip, FailCommands: map[string]string{"musterctl": "Permission denied"}})
	l.mustApply()
	mustNote("controller-0: the other hosts cannot copy from this one", "Permission denied")
}

// A kept connection must not hide that a member has stopped, or does not accept a certificate.
func TestKeptConnectionFollowsTheMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	s := l.state("status")
	var err error
	s.Members.CA, s.Members.Client, err = s.PKI.OpenClient()
	l.must(errors.Join(err, s.Do(l.context(), engine.EachHost("connect", engine.Connect))))
	h := s.Hosts[0]
	answer := func() string {
		_, err := s.Members.Status(l.context(), h)
		return fmt.Sprint(err)
	}
	mustConnect := func(when string, want int64) {
		t.Helper()
		l.takeTraffic()
		if text, got := answer(), l.takeTraffic().Forwards; text != "<nil>" || got != want {
			t.Errorf("%s: %d new connections, want %d: %s", when, got, want, text)
		}
	}
	mustConnect("at first", 1)
	mustConnect("again", 0)
	_ = h.Change(l.context(), "changed the host", func(context.Context) error { return nil })
	mustConnect("after a change", 1)
	l.systemctl("stop", 0)
	l.await("a closed port", func() bool { return strings.Contains(answer(), "no process listens") })
	l.systemctl("start", 0)
	l.await("an answer", func() bool { return answer() == "<nil>" })
	s.Members.CA = s.Members.Client.Cert
	if answer() == "<nil>" {
		t.Error("the member is trusted without its CA")
	}
}
