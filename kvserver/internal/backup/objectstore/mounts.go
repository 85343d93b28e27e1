package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"muster/kvserver/hint"
)

// mounts keeps a directory whose disk is missing from being written on the disk below it.
type mounts struct {
	table     string // in the format of /etc/fstab
	record    string // the file with the mount point at which the directory was last seen
	isMounted func(point string) bool
}

// resolve returns the path of a directory without links. It fails if the table or the record
// names a mount point at or above the directory, and nothing is mounted there.
func (m *mounts) resolve(dir string) (string, error) {
	resolved, err := followLinks(filepath.Clean(dir))
	if err != nil {
		return "", err
	}
	recorded, _ := os.ReadFile(m.record) // both files are optional
	table, _ := os.ReadFile(m.table)
	expected := mountPoints(string(table))
	mounted := ""
	for point := resolved; point != "/"; point = filepath.Dir(point) {
		missing := fmt.Errorf("the disk of %s is not mounted at %s", dir, point)
		switch {
		case m.isMounted(point):
			mounted = cmp.Or(mounted, point)
		case mounted != "":
		case expected[point]:
			return "", hint.Add(missing, "mount it, or remove it from %s", m.table)
		case point == string(recorded):
			return "", hint.Add(missing, "mount it; if the directory has moved to another disk, delete %s", m.record)
		}
	}
	if m.record != "" && mounted != string(recorded) {
		_ = writeFile(context.Background(), m.record, strings.NewReader(mounted)) // a full data disk must not stop the backup
	}
	return resolved, nil
}

// followLinks is filepath.EvalSymlinks for a path whose last directories may not exist yet.
func followLinks(path string) (string, error) {
	resolved, err := filepath.EvalSymlinks(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return resolved, err
	}
	if target, err := os.Readlink(path); err == nil {
		return "", hint.Add(fmt.Errorf("%s is a link to %s, which does not exist", path, target), "mount the disk of the backup, or correct the link")
	}
	parent, err := followLinks(filepath.Dir(path))
	return filepath.Join(parent, filepath.Base(path)), err
}

// mountPoints leaves out bind mounts, which isMountPoint may not recognize.
func mountPoints(table string) map[string]bool {
	points := map[string]bool{}
	for line := range strings.Lines(table) {
		if f := strings.Fields(line); len(f) >= 3 && f[0][0] != '#' && (len(f) == 3 || !strings.Contains(f[3], "bind")) {
			points[filepath.Clean(strings.ReplaceAll(f[1], `\040`, " "))] = true
		}
	}
	return points
}

// isMountPoint compares devices. The kernel's table of mounts cannot tell: systemd's sandbox makes
// every writable directory a mount point.
func isMountPoint(dir string) bool {
	var own, parent syscall.Stat_t
	return syscall.Stat(dir+"/.", &own) == nil && syscall.Stat(filepath.Dir(dir), &parent) == nil && own.Dev != parent.Dev
}
