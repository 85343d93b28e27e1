package formats

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// pack writes what is in dir to a compressed archive. The log's segments are
// mostly zeros, of which next to nothing is left.
func pack(t *testing.T, dir, archive string) {
	t.Helper()
	file, err := os.Create(archive)
	check(t, err)
	compressed, err := zstd.NewWriter(file, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	check(t, err)
	w := tar.NewWriter(compressed)
	check(t, w.AddFS(os.DirFS(dir)))
	check(t, errors.Join(w.Close(), compressed.Close(), file.Close()))
}

// unpack writes an archive's files below dir.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	file, err := os.Open(archive)
	check(t, err)
	defer file.Close()
	compressed, err := zstd.NewReader(file)
	check(t, err)
	defer compressed.Close()
	for r := tar.NewReader(compressed); ; {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		check(t, err)
		path := filepath.Join(dir, filepath.FromSlash(header.Name))
		if header.Typeflag == tar.TypeDir {
			check(t, os.MkdirAll(path, 0o700))
			continue
		}
		check(t, os.MkdirAll(filepath.Dir(path), 0o700))
		out, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
		check(t, err)
		_, err = io.Copy(out, r)
		check(t, errors.Join(err, out.Close()))
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
