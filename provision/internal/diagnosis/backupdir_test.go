package diagnosis

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"muster/provision/base/reading"
)

func TestBackupDirs(t *testing.T) {
	dir := func(newest string, has ...string) Reading[BackupDir] {
		return reading.Value(BackupDir{Newest: newest, Has: has})
	}
	nfs := reading.Value(BackupDir{Network: true, Newest: "1", Has: []string{"1"}})
	type dirs = []Reading[BackupDir]
	// The member of a leads.
	for name, c := range map[string]struct {
		dirs dirs
		want string
	}{
		"shared":                     {dirs{dir("1", "1"), dir("1", "1"), dir("1", "1")}, ""},
		"a cached list":              {dirs{dir("2", "1", "2"), dir("1", "1", "2"), dir("1", "1", "2")}, ""},
		"nothing is written yet":     {dirs{dir(""), dir(""), dir("")}, ""},
		"only one host is read":      {dirs{dir("1", "1"), reading.Without[BackupDir](io.EOF), {}}, ""},
		"a follower has none":        {dirs{dir("1", "1"), dir("1", "1"), dir("")}, "c: warning"},
		"a follower has a copy":      {dirs{dir("2", "1", "2"), dir("1", "1"), dir("2", "1", "2")}, "b: warning"},
		"the leader has none":        {dirs{dir(""), dir("1", "1"), dir("1", "1")}, "a: problem"},
		"the leader has its own":     {dirs{dir("2", "2"), dir("1", "1"), dir("1", "1")}, "a: problem"},
		"only the leader mounts it":  {dirs{nfs, dir(""), dir("")}, "b: warning c: warning"},
		"only a follower mounts it":  {dirs{dir("2", "2"), nfs, dir("")}, "a: problem c: warning"},
		"each host has its own disk": {dirs{dir("1", "1"), dir(""), dir("")}, "a: problem b: warning c: warning"},
	} {
		o := healthy(3)
		o.backup = &Backup{To: "/mnt/backup"}
		for i := range o.machines {
			o.machines[i].BackupDir = c.dirs[i]
		}
		var got []string
		for _, f := range Of(o.evidence()).With(BackupNotShared) {
			got = append(got, fmt.Sprintf("%s: %s", f.Where, map[bool]string{true: "warning", false: "problem"}[f.Warning]))
			if !strings.HasPrefix(f.Remedy, "mount ") {
				t.Errorf("%s: the fix is %s", name, f.Remedy)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
