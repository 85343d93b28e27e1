package disk_test

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"muster/kvserver/test/chaos/disk"
)

func newDisk(t *testing.T) (*disk.Disk, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "disk")
	d, err := disk.New(path)
	if err != nil {
		if os.Getenv("CI") != "" {
			t.Fatal(err)
		}
		t.Skipf("no FUSE here: %v", err)
	}
	t.Cleanup(func() {
		if err := d.Remove(); err != nil {
			t.Error(err)
		}
	})
	return d, path
}

func none(int) int { return 0 }

func write(t *testing.T, path, text string, offset int64, sync bool) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte(text), offset); err != nil {
		t.Fatal(err)
	}
	if sync {
		if err := f.Sync(); err != nil {
			t.Fatal(err)
		}
	}
}

func syncDir(t *testing.T, path string) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
}

func holds(t *testing.T, path, want string) {
	t.Helper()
	got, err := os.ReadFile(path)
	if want == "" && os.IsNotExist(err) {
		return
	}
	if err != nil || string(got) != want {
		t.Errorf("%s holds %q (%v), want %q", filepath.Base(path), got, err, want)
	}
}

// A power loss leaves what was synced and nothing else.
func TestLosePower(t *testing.T) {
	d, dir := newDisk(t)
	at := func(name string) string { return filepath.Join(dir, name) }
	write(t, at("kept"), "synced", 0, true)
	write(t, at("kept"), "SYN and more", 0, false)
	write(t, at("cut"), "a long text", 0, true)
	if err := os.Truncate(at("cut"), 3); err != nil {
		t.Fatal(err)
	}
	write(t, at("removed"), "back", 0, true)
	write(t, at("replaced"), "old", 0, true)
	write(t, at("new"), "new", 0, true)
	if err := os.Remove(at("removed")); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(at("new"), at("replaced")); err != nil {
		t.Fatal(err)
	}
	write(t, at("unsynced"), "gone", 0, false)
	holds(t, at("kept"), "SYN and more")
	holds(t, at("replaced"), "new")
	if err := d.LosePower(none); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"kept": "synced", "cut": "a long text", "removed": "back", "replaced": "old", "new": "new", "unsynced": "",
	} {
		holds(t, at(name), want)
	}

	if err := os.Rename(at("new"), at("replaced")); err != nil {
		t.Fatal(err)
	}
	syncDir(t, dir)
	if err := d.LosePower(none); err != nil {
		t.Fatal(err)
	}
	holds(t, at("replaced"), "new")
	holds(t, at("new"), "")
}

// What a sync is under way for when the power goes is not there afterwards.
func TestCutPower(t *testing.T) {
	d, dir := newDisk(t)
	path := filepath.Join(dir, "file")
	write(t, path, "old", 0, true)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte("new"), 0); err != nil {
		t.Fatal(err)
	}
	d.CutPower()
	if err := f.Sync(); !isError(err, syscall.EIO) {
		t.Errorf("a sync without power: %v", err)
	}
	_ = f.Close()
	if err := d.LosePower(none); err != nil {
		t.Fatal(err)
	}
	holds(t, path, "old")
}

// Some writes reach the disk without a sync.
func TestLuckyWrites(t *testing.T) {
	d, dir := newDisk(t)
	path := filepath.Join(dir, "file")
	write(t, path, "....", 0, true)
	write(t, path, "a", 0, false)
	write(t, path, "b", 1, false)
	if err := d.LosePower(func(writes int) int { return writes - 1 }); err != nil {
		t.Fatal(err)
	}
	holds(t, path, "a...")
}

func TestTrouble(t *testing.T) {
	d, dir := newDisk(t)
	path := filepath.Join(dir, "file")
	write(t, path, "text", 0, true)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	d.Trouble(disk.Trouble{Full: true})
	if _, err := f.WriteAt([]byte("TEXT"), 0); err != nil {
		t.Errorf("a full disk refuses what is there already: %v", err)
	}
	if _, err := f.WriteAt([]byte("more"), 4); !isError(err, syscall.ENOSPC) {
		t.Errorf("a full disk lets a file grow: %v", err)
	}
	d.Trouble(disk.Trouble{SyncError: syscall.EIO})
	if err := f.Sync(); !isError(err, syscall.EIO) {
		t.Errorf("a sync that fails: %v", err)
	}
	d.Trouble(disk.Trouble{})
	if err := f.Sync(); err != nil {
		t.Errorf("the disk is good again: %v", err)
	}
	_ = f.Close()
	if err := d.LosePower(none); err != nil {
		t.Fatal(err)
	}
	holds(t, path, "TEXT")
}

func TestRefusedSince(t *testing.T) {
	d, _ := newDisk(t)
	begun := time.Now()
	refused := func(want bool, when string) {
		t.Helper()
		if got := d.RefusedSince(begun); got != want {
			t.Errorf("%s: RefusedSince() = %v, want %v", when, got, want)
		}
	}
	refused(false, "a good disk")
	d.Trouble(disk.Trouble{SyncDelay: time.Millisecond})
	d.Trouble(disk.Trouble{})
	refused(false, "a disk that was slow")
	d.Trouble(disk.Trouble{Full: true})
	refused(true, "a full disk")
	d.Trouble(disk.Trouble{})
	refused(true, "a disk that was full")
	begun = time.Now()
	refused(false, "a disk that was full before")
	d.CutPower()
	refused(true, "a disk without power")
}

func isError(err error, want syscall.Errno) bool {
	e, ok := err.(*os.PathError)
	return ok && e.Err == want
}

// A file stays usable while another hard link to it is removed.
func TestRemovalOfAnotherLink(t *testing.T) {
	for name, use := range map[string]func(path string) error{
		"read": func(path string) error { _, err := os.ReadFile(path); return err },
		"stat": func(path string) error { _, err := os.Stat(path); return err },
		"link": func(path string) error { return errors.Join(os.Link(path, path+"2"), os.Remove(path+"2")) },
	} {
		t.Run(name, func(t *testing.T) {
			_, path := newDisk(t)
			kept, other := filepath.Join(path, "kept"), filepath.Join(path, "dir", "other")
			write(t, kept, "text", 0, true)
			if err := os.Mkdir(filepath.Dir(other), 0o700); err != nil {
				t.Fatal(err)
			}
			var done atomic.Bool
			var using sync.WaitGroup
			using.Go(func() {
				for !done.Load() {
					if err := use(kept); err != nil {
						t.Error(err)
						return
					}
				}
			})
			for i := 0; i < 2000 && !t.Failed(); i++ {
				if err := errors.Join(os.Link(kept, other), os.Remove(other)); err != nil {
					t.Error(err)
				}
			}
			done.Store(true)
			using.Wait()
		})
	}
}

func TestReadHangsUntilTheTroubleEnds(t *testing.T) {
	d, path := newDisk(t)
	file, ended := filepath.Join(path, "a"), make(chan error, 1)
	write(t, file, "text", 0, true)
	read := func() error { _, err := os.ReadFile(file); return err }
	if err := read(); err != nil { // fills the cache
		t.Fatal(err)
	}
	d.Trouble(disk.Trouble{ReadDelay: time.Hour})
	go func() { ended <- read() }()
	select {
	case err := <-ended:
		t.Fatalf("the read has ended: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	d.Trouble(disk.Trouble{})
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
