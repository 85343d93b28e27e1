package snapshot

import (
	"bytes"
	"fmt"
	"io"

	"muster/provision/hint"
	"muster/templates/shellword"
)

// checkPacked returns an error for a file that another program has compressed, archived or
// encrypted.
func checkPacked(f io.ReaderAt, path string) error {
	head := make([]byte, 300)
	n, _ := f.ReadAt(head, 0) // a short file has its own error
	for _, kind := range []struct {
		offset      int
		start, text string
		unpack      []string
	}{
		{0, "\x1f\x8b", "it is compressed with gzip", []string{"gunzip", "--keep", path}},
		{0, "\x28\xb5\x2f\xfd", "it is compressed with zstd", []string{"unzstd", path}},
		{0, "\xfd7zXZ\x00", "it is compressed with xz", []string{"unxz", "--keep", path}},
		{0, "BZh", "it is compressed with bzip2", []string{"bunzip2", "--keep", path}},
		{0, "PK\x03\x04", "it is a zip archive", []string{"unzip", path}},
		{257, "ustar", "it is a tar archive", []string{"tar", "-xf", path}},
		{0, ageHeader, "it is encrypted with age", []string{"age", "--decrypt", "--output", "snapshot.db", path}},
		{0, "-----BEGIN AGE ENCRYPTED FILE-----", "it is encrypted with age", []string{"age", "--decrypt", "--output", "snapshot.db", path}},
	} {
		if bytes.HasPrefix(head[min(kind.offset, n):n], []byte(kind.start)) {
			return hint.Add(fmt.Errorf("%w: %s", ErrIncomplete, kind.text), "unpack it first: "+shellword.Join(kind.unpack...))
		}
	}
	return nil
}
