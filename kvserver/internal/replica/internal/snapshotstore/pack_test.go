package snapshotstore

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestPackAndUnpack(t *testing.T) {
	from := t.TempDir()
	content := map[string]string{
		"CURRENT": "x", "empty": "", "exact": strings.Repeat("b", tarBlock), "over": strings.Repeat("c", tarBlock+1),
		filepath.Join("sub", "deep", "file"): strings.Repeat("d", 100_000),
		strings.Repeat("n", 99):              "long name",
	}
	for name, text := range content {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(from, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(from, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	stream, err := openCheckpoint(vfs.Default, from)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	size := archiveSize(stream.content)
	var packed bytes.Buffer
	if n, err := io.Copy(&packed, stream); err != nil || n != size {
		t.Fatalf("%d bytes came, %d were announced (%v)", n, size, err)
	}
	into := filepath.Join(t.TempDir(), "into")
	u := newUnpacker(vfs.Default, into)
	if _, err := io.Copy(u, bytes.NewReader(packed.Bytes())); err != nil {
		t.Fatal(err)
	}
	if err := u.Close(); err != nil {
		t.Fatal(err)
	}
	for name, text := range content {
		got, err := os.ReadFile(filepath.Join(into, name))
		if err != nil || string(got) != text {
			t.Errorf("%s holds %d bytes (%v), want %d", name, len(got), err, len(text))
		}
	}

	t.Run("from an offset", func(t *testing.T) {
		for block := int64(0); block < size; block += tarBlock {
			for _, offset := range []int64{block, block + 1, block + tarBlock - 1} {
				if err := stream.ResumeAt(offset); err != nil {
					t.Fatal(err)
				}
				if rest, err := io.ReadAll(stream); err != nil || !bytes.Equal(rest, packed.Bytes()[offset:]) {
					t.Fatalf("the %d bytes from offset %d differ from those of the whole archive (%v)", len(rest), offset, err)
				}
			}
		}
		if stream.ResumeAt(size+1) == nil {
			t.Error("an offset beyond the end is accepted")
		}
	})

	t.Run("truncated", func(t *testing.T) {
		for _, length := range []int{1, tarBlock, tarBlock + 10, packed.Len() / 2} {
			u := newUnpacker(vfs.Default, filepath.Join(t.TempDir(), "into"))
			_, _ = io.Copy(u, bytes.NewReader(packed.Bytes()[:length])) // the verdict is Close's
			u.abort()
		}
		u := newUnpacker(vfs.Default, filepath.Join(t.TempDir(), "into"))
		if _, err := io.Copy(u, bytes.NewReader(packed.Bytes()[:packed.Len()/2])); err != nil {
			t.Fatal(err)
		}
		if err := u.Close(); err == nil {
			t.Error("half an archive is accepted")
		}
	})
}

func TestUnpackRefusesWhatIsNotAStore(t *testing.T) {
	for name, header := range map[string]tar.Header{
		"parent":    {Name: "../outside", Typeflag: tar.TypeReg},
		"hidden up": {Name: "a/../../outside", Typeflag: tar.TypeReg},
		"absolute":  {Name: "/etc/outside", Typeflag: tar.TypeReg},
		"symlink":   {Name: "link", Typeflag: tar.TypeSymlink, Linkname: "/etc"},
		"hard link": {Name: "link", Typeflag: tar.TypeLink, Linkname: "/etc/passwd"},
		"device":    {Name: "null", Typeflag: tar.TypeChar},
		"directory": {Name: "dir/", Typeflag: tar.TypeDir},
		"empty":     {Name: "", Typeflag: tar.TypeReg},
	} {
		t.Run(name, func(t *testing.T) {
			var archive bytes.Buffer
			w := tar.NewWriter(&archive)
			if err := w.WriteHeader(&header); err != nil {
				t.Fatal(err)
			}
			if err := w.Close(); err != nil {
				t.Fatal(err)
			}
			root := t.TempDir()
			if err := unpack(&archive, vfs.Default, filepath.Join(root, "a", "b")); err == nil {
				t.Error("accepted")
			}
			if _, err := os.Lstat(filepath.Join(root, "outside")); err == nil {
				t.Error("a file was written outside the directory")
			}
		})
	}
}
