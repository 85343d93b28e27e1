package hostdata

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/provision/remote"
)

func TestUnused(t *testing.T) {
	taken := []string{"/var/lib/muster.replaced-1f", "/var/lib/muster/muster.replaced-1f-2"}
	for _, c := range []struct {
		dir          Dir
		suffix, want string
	}{
		{Dir{"/var/lib/muster", false}, ".replaced-2a", "/var/lib/muster.replaced-2a"},
		{Dir{"/var/lib/muster", false}, ".replaced-1f", "/var/lib/muster.replaced-1f-3"},
		{Dir{"/var/lib/muster", true}, ".replaced-1f", "/var/lib/muster/muster.replaced-1f-3"},
	} {
		if got := c.dir.Unused(c.suffix, taken); got != c.want {
			t.Errorf("%v with %s: %s, want %s", c.dir, c.suffix, got, c.want)
		}
	}
}

// mountPoint is a directory "data" that mv refuses to rename.
type mountPoint struct {
	t   *testing.T
	dir string
}

func newMountPoint(t *testing.T, files map[string]string) mountPoint {
	m := mountPoint{t, filepath.Join(t.TempDir(), "data")}
	m.write(files)
	return m
}

func (m mountPoint) write(files map[string]string) {
	m.t.Helper()
	for name, content := range files {
		name = filepath.Join(m.dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			m.t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			m.t.Fatal(err)
		}
	}
}

// run runs a command that is interrupted after a number of renames, and reports whether it has ended.
func (m mountPoint) run(c remote.Command, renames int) bool {
	m.t.Helper()
	const interrupted = 99
	mv := fmt.Sprintf(`mv() {
	[ "$2" != %q ] || return 1
	[ "$(wc -l <"$count")" -lt %d ] || exit %d
	echo >>"$count"
	command mv "$@"
}
count=%q
: >"$count"
`, m.dir, renames, interrupted, m.dir+".count")
	sh := exec.Command("sh", append([]string{"-c", mv + c.Functions + c.Script, "sh"}, c.Args...)...)
	out, err := sh.CombinedOutput()
	if err != nil && sh.ProcessState.ExitCode() != interrupted {
		m.t.Fatalf("%s: %v\n%s", c.Label, err, out)
	}
	return err == nil
}

func (m mountPoint) mustHave(want map[string]string) {
	m.t.Helper()
	got := map[string]string{}
	err := filepath.WalkDir(m.dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(name)
		got[strings.TrimPrefix(name, m.dir+"/")] = string(content)
		return err
	})
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		m.t.Fatalf("%v (-want +got):\n%s", err, diff)
	}
}

const uninterrupted = 100

func TestMoveResumesInAMountPoint(t *testing.T) {
	t.Parallel()
	before := map[string]string{
		"member.json": "id", "kv/1": "keys", ".hidden": "dot",
		"lost+found/7": "inode", "data.replaced-1/kv/1": "older", "data.restore.db": "snapshot",
	}
	for renames, ended := 0, false; !ended; renames++ {
		m := newMountPoint(t, before)
		move := Move(m.dir, m.dir+".replaced-2")
		ended = m.run(move, renames)
		if _, err := os.Stat(filepath.Join(m.dir, "member.json")); err == nil && renames > 0 {
			t.Fatalf("after %d renames a member can start with a part of its data", renames)
		}
		m.run(move, uninterrupted)
		m.write(map[string]string{"member.json": "new"})
		m.run(move, uninterrupted) // it is done already
		m.mustHave(map[string]string{
			"data.replaced-2/member.json": "id", "data.replaced-2/kv/1": "keys", "data.replaced-2/.hidden": "dot", "member.json": "new",
			"lost+found/7": "inode", "data.replaced-1/kv/1": "older", "data.restore.db": "snapshot",
		})
	}
}

func TestMoveKeepsWhatWasCreatedMeanwhile(t *testing.T) {
	t.Parallel()
	m := newMountPoint(t, map[string]string{"member.json": "old", "kv/1": "keys"})
	move := Move(m.dir, m.dir+".replaced-2")
	m.run(move, 1)
	m.write(map[string]string{"member.json": "new"})
	m.run(move, uninterrupted)
	m.mustHave(map[string]string{"data.replaced-2-part1/member.json": "old", "data.replaced-2/member.json": "new", "data.replaced-2/kv/1": "keys"})
}

func TestMoveBackResumesInAMountPoint(t *testing.T) {
	t.Parallel()
	for renames, ended := 0, false; !ended; renames++ {
		m := newMountPoint(t, map[string]string{"member": "new", "kv/1": "new", "data.before-restore-1/member/wal": "old", "data.before-restore-1/other": "old"})
		back := MoveBack(m.dir, m.dir+".before-restore-1", m.dir+".before-restore-2")
		ended = m.run(back, renames)
		m.run(back, uninterrupted)
		m.mustHave(map[string]string{"member/wal": "old", "other": "old", "data.before-restore-2/member": "new", "data.before-restore-2/kv/1": "new"})
	}
}
