package mvcc

import (
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/test/support/tier"
)

// TestDamagedFiles flips one bit of every file of a store, at many places. The
// store has all its data, or says that it is damaged and what to do, or is as it
// was before the last flush, like after a crash: what a manifest ends with may be a
// write that was cut off. Its owner knows how far it must have come.
func TestDamagedFiles(t *testing.T) {
	tier.Slow(t)
	fs := vfs.NewMem()
	s := openStore(t, fs)
	fill(t, s, "k", 90)
	fillWith(t, s, "large", 10, 2*blobValue)
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	closeStore(t, s)
	files := contentsOf(t, fs)
	refused := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		content := files[name]
		for i := 0; i < len(content); i += 1 + len(content)/50 {
			content[i] ^= 1 << (i % 8)
			err := readDamaged(t, files)
			content[i] ^= 1 << (i % 8)
			if err == nil {
				continue
			}
			refused[strings.Trim(name, "0123456789")]++
			if !errors.Is(err, disk.ErrDamaged) || !strings.Contains(hint.Of(err), "muster replace") {
				t.Errorf("byte %d of %s was damaged: %v", i, name, err)
			}
		}
	}
	if refused["MANIFEST-"] == 0 || refused[".sst"] == 0 || refused[".blob"] == 0 {
		t.Errorf("refused were %v", refused)
	}
}

func contentsOf(t *testing.T, fs vfs.FS) map[string][]byte {
	t.Helper()
	names, err := fs.List(testDir)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for _, name := range names {
		if files[name], err = disk.ReadFile(fs, fs.PathJoin(testDir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// readDamaged opens a store of these files and reads it.
func readDamaged(t *testing.T, files map[string][]byte) error {
	t.Helper()
	fs := vfs.NewMem()
	if err := fs.MkdirAll(testDir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, content := range files {
		if err := disk.WriteStream(fs, fs.PathJoin(testDir, name), strings.NewReader(string(content))); err != nil && !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
	}
	ended := make(chan error, 100) // Pebble may find a damage several times, and then never return
	go func() {
		s, err := Open(testDir, Options{FS: fs, CacheBytes: 1 << 20, MemTableBytes: 1 << 20, OnFatal: func(err error) { ended <- err }})
		if err != nil {
			ended <- err
			return
		}
		all, err := s.Range(t.Context(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		if err == nil && all.Count != 100 && s.Head().Current != 1 {
			t.Errorf("%d keys are left of 100", all.Count)
		}
		ended <- errors.Join(err, s.Close())
	}()
	select {
	case err := <-ended:
		return err
	case <-time.After(30 * time.Second):
		return errors.New("the store neither opens nor fails")
	}
}
