package snapshot

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"os"
)

// Fill writes a snapshot to an empty file, flushes it, and returns what Check would. It hashes the bytes while they arrive.
func Fill(ctx context.Context, f *os.File, write func(io.Writer) error) (Contents, error) {
	a := &arrival{sum: sha256.New()}
	buffered := bufio.NewWriterSize(io.MultiWriter(f, a), 256<<10)
	if err := write(buffered); err != nil {
		return Contents{}, err
	}
	if err := cmp.Or(buffered.Flush(), f.Sync()); err != nil {
		return Contents{}, fmt.Errorf("write the snapshot to disk: %w", err)
	}
	c := Contents{SHA256: hex.EncodeToString(a.tail), Size: a.size}
	if !bytes.Equal(a.sum.Sum(nil), a.tail) || c.inspect(f.Name()) != nil {
		return Check(ctx, f.Name()) // it names the cause
	}
	return c, nil
}

// arrival hashes all but the last bytes, which are the checksum.
type arrival struct {
	sum  hash.Hash
	size int64
	tail []byte
}

func (a *arrival) Write(p []byte) (int, error) {
	a.size += int64(len(p))
	a.tail = append(a.tail, p...)
	if n := len(a.tail) - sha256.Size; n > 0 {
		a.sum.Write(a.tail[:n])
		a.tail = append(a.tail[:0], a.tail[n:]...)
	}
	return len(p), nil
}
