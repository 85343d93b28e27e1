package archive

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/zstd"

	"muster/kvserver/hint"
)

// packed reads what a function writes, compressed and encrypted. Memory is bounded.
type packed struct {
	*io.PipeReader
	ended chan struct{}
}

// pack returns what write writes, compressed and, with a recipient, encrypted.
func pack(recipient age.Recipient, write func(io.Writer) error) *packed {
	reader, writer := io.Pipe()
	p := &packed{reader, make(chan struct{})}
	go func() {
		defer close(p.ended)
		writer.CloseWithError(packInto(writer, recipient, write))
	}()
	return p
}

// Close returns when write has.
func (p *packed) Close() error {
	err := p.PipeReader.Close()
	<-p.ended
	return err
}

func packInto(to io.Writer, recipient age.Recipient, write func(io.Writer) error) error {
	var sealed io.WriteCloser
	if recipient != nil {
		var err error
		if sealed, err = age.Encrypt(to, recipient); err != nil {
			return err
		}
		to = sealed
	}
	compressed, err := zstd.NewWriter(to, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	if err != nil {
		return err
	}
	err = errors.Join(write(compressed), compressed.Close())
	if sealed != nil && err == nil {
		err = sealed.Close()
	}
	return err
}

// unpack returns the content of an object.
func unpack(o object, content io.Reader, identities []age.Identity) (io.ReadCloser, error) {
	if o.encrypted() {
		if len(identities) == 0 {
			return nil, hint.Add(fmt.Errorf("%s is encrypted", o.name), "pass the age identity file that decrypts it with --identity")
		}
		buffered := bufio.NewReader(content)
		if _, err := buffered.Peek(1); err != nil {
			return nil, noEOF(err)
		}
		var err error
		if content, err = age.Decrypt(buffered, identities...); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, io.ErrUnexpectedEOF
		} else if err != nil {
			const fix = "a key decrypts only what was written while it was a recipient: pass one identity file with the keys of that time"
			return nil, hint.Add(fmt.Errorf("decrypt %s: %w", o.name, err), "%s", cmp.Or(hint.Of(err), fix))
		}
	}
	if o.plain {
		return io.NopCloser(content), nil
	}
	decoder, err := zstd.NewReader(content, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	return decoder.IOReadCloser(), nil
}

// largestJSON is more than any head or page has.
const largestJSON = 4 << 20

func readJSON(ctx context.Context, store Store, name string, value any) error {
	ctx, cancel := context.WithTimeout(ctx, stuckList)
	defer cancel()
	return read(ctx, store, object{name: name}, nil, func(r io.Reader) error {
		text, err := io.ReadAll(io.LimitReader(r, largestJSON))
		if err != nil {
			return err
		}
		return json.Unmarshal(text, value)
	})
}

func writeJSON(ctx context.Context, store Store, name string, value any) error {
	ctx, cancel := context.WithTimeout(ctx, stuckList)
	defer cancel()
	content := pack(nil, func(w io.Writer) error { return json.NewEncoder(w).Encode(value) })
	defer content.Close() //nolint:errcheck // it ends the writer
	if err := store.Put(ctx, name, content); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// logHeader begins the content of a log object and has its format version.
const logHeader = "muster log 1\n"

// largestEntry is more than any entry of the raft log has.
const largestEntry = 1 << 30

func writeLog(w io.Writer, logs []*raft.Log) error {
	if _, err := io.WriteString(w, logHeader); err != nil {
		return err
	}
	var head []byte
	for _, l := range logs {
		head = head[:0]
		for _, n := range []uint64{l.Index, l.Term, uint64(l.Type), nanoseconds(l.AppendedAt), uint64(len(l.Data))} {
			head = binary.AppendUvarint(head, n)
		}
		if _, err := w.Write(append(head, l.Data...)); err != nil {
			return err
		}
	}
	return nil
}

// nanoseconds returns a time since 1970; 0 for one that is unknown.
func nanoseconds(t time.Time) uint64 { return uint64(max(0, t.UnixNano())) }

// readLog calls do for each entry.
func readLog(r io.Reader, do func(*raft.Log) error) error {
	in := bufio.NewReader(r)
	header := make([]byte, len(logHeader))
	if _, err := io.ReadFull(in, header); err != nil {
		return noEOF(err)
	}
	if string(header) != logHeader {
		return hint.Add(errors.New("it is no log in a format that this version reads"), "use a newer version")
	}
	for {
		var n [5]uint64
		for i := range n {
			var err error
			if n[i], err = binary.ReadUvarint(in); errors.Is(err, io.EOF) && i == 0 {
				return nil
			} else if err != nil {
				return noEOF(err)
			}
		}
		if n[4] > largestEntry {
			return fmt.Errorf("entry %d has %d bytes", n[0], n[4])
		}
		l := &raft.Log{Index: n[0], Term: n[1], Type: raft.LogType(n[2]), AppendedAt: time.Unix(0, int64(n[3])), Data: make([]byte, n[4])}
		if _, err := io.ReadFull(in, l.Data); err != nil {
			return noEOF(err)
		}
		if err := do(l); err != nil {
			return err
		}
	}
}

func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
