package clusters

import (
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/snapshot"
)

// failWith lets an installed program fail when it gets an argument.
func (l *lab) failWith(host int, program, argument string) {
	file := l.hosts[host].Path("/usr/local/bin/" + program)
	script := fmt.Sprintf("#!/bin/sh\ncase \" $* \" in *' %s '*) exit 1 ;; esac\nexec '%s.real' \"$@\"\n", argument, file)
	if err := errors.Join(os.Rename(file, file+".real"), os.WriteFile(file, []byte(script), 0o755)); err != nil {
		l.t.Error(err)
	}
}

func (l *lab) mustNote(text string, want bool) {
	l.t.Helper()
	if notes := strings.Join(l.events.texts(engine.Note), "\n"); strings.Contains(notes, text) != want {
		l.t.Errorf("want a note %q: %t, but the notes are\n%s", text, want, notes)
	}
}

func TestRestoreFallsBackOnlyInNeed(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.mustApply()
	for i := range 5 { // enough for a copy between the hosts
		l.put(0, "k1", fmt.Sprint(i, strings.Repeat("x", 1<<20)))
	}
	saved := l.mustBackup(snapshot.Place{Dir: l.hosts[1].Path("/var/lib"), File: "s.db"})
	for _, broken := range []bool{false, true} {
		if broken {
			l.atStep("revision", func() { l.failWith(1, "musterctl", "handout") })
			l.atStep("deliver", func() {
				l.failWith(0, "musterd", "--stream")
				l.failWith(1, "musterd", "--stream")
			})
		}
		last := l.put(0, "k2", "v")
		l.events.reset()
		report, _ := l.restoreByDefault("controller-1:/var/lib/s.db")
		l.mustHaveKeys("k1")
		l.mustEndAt(report.Before, last)
		l.mustNote("through this workstation", broken)
		l.mustNote("cannot be streamed", broken)
		if before, err := snapshot.ReadManifest(report.Before); before == nil || before.ServerVersion != saved.ServerVersion {
			t.Errorf("the manifest of the replaced state is %+v (%v), want version %s", before, err, saved.ServerVersion)
		}
	}
}

func TestWorkstationReadsTheBucketOnlyInNeed(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	objects, keys := s3mem.New(), filepath.Join(l.dir, "keys")
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	err = errors.Join(err, objects.CreateBucket("backups"), os.WriteFile(keys, []byte("[default]\naws_access_key_id=a\naws_secret_access_key=b\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	store := httptest.NewServer(gofakes3.New(objects).Server())
	defer store.Close()
	backup := fmt.Sprintf("backup:\n  to: s3://backups/a\n  endpoint: %s\n  credentials: %s\n", store.URL, keys)
	l.load(backup)
	l.mustApply()
	for _, cutOff := range []bool{false, true} {
		if cutOff { // only the hosts use the proxy
			l.load(backup + "  proxy: http://" + silent.Addr().String() + "\n")
		}
		state, err := provision.SaveFromArchive(l.context(), l.cluster, l.opts,
			provision.ArchiveRequest{Place: provision.ArchivePlace(l.cluster), ForRestore: true})
		if err != nil || filepath.IsAbs(state.File) != cutOff {
			t.Fatalf("cut off: %t, but the state is %+v (%v)", cutOff, state, err)
		}
		l.mustNote("controller-0 gets no answer", cutOff)
	}
}
