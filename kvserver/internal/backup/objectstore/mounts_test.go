package objectstore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestNothingIsWrittenBelowAMissingDisk(t *testing.T) {
	for name, c := range map[string]struct {
		table, place string
		wasMounted   bool
		want         string // in the error
	}{
		"no disk":           {place: "disk/backup"},
		"a comment":         {table: "#nas:/x DISK nfs defaults", place: "disk/backup"},
		"in the table":      {table: "nas:/x DISK/ nfs nofail 0 0", place: "disk/backup", want: "is not mounted"},
		"behind a link":     {table: "nas:/x DISK nfs", place: "link", want: "is not mounted"},
		"mounted by hand":   {wasMounted: true, place: "disk/backup", want: "is not mounted"},
		"a link into it":    {place: "dangling/backup", want: "which does not exist"},
		"a link that works": {place: "link/backup"},
	} {
		dir, err := filepath.EvalSymlinks(t.TempDir())
		check(t, err)
		disk, mounted := filepath.Join(dir, "disk"), c.wasMounted
		check(t, os.Mkdir(disk, 0o700))
		check(t, os.Symlink(disk, filepath.Join(dir, "link")))
		check(t, os.Symlink(disk+"/inside", filepath.Join(dir, "dangling")))
		m := &mounts{table: filepath.Join(dir, "fstab"), record: filepath.Join(dir, "record"), isMounted: func(point string) bool { return mounted && point == disk }}
		check(t, os.WriteFile(m.table, []byte(strings.ReplaceAll(c.table, "DISK", disk)), 0o600))
		store := directory{filepath.Join(dir, c.place), m}
		store.List(t.Context())
		mounted = false
		err = store.Put(t.Context(), "a/1", strings.NewReader("x"))
		if written, _ := os.ReadDir(disk); (len(written) > 0) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: wrote %v: %v", name, written, err)
		}
		mounted = true
		check(t, os.Mkdir(disk+"/inside", 0o700))
		check(t, store.Put(t.Context(), "a/1", strings.NewReader("x")))
	}
}

func TestMountPointsOfThisMachine(t *testing.T) {
	if !isMountPoint("/dev") || isMountPoint(t.TempDir()) {
		t.Error("/dev is a mount point, and a new directory is not")
	}
}
