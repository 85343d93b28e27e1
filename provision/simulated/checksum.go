package simulated

import (
	"crypto/sha256"
	"encoding"
	"errors"
	"hash"
	"hash/maphash"
	"io"
	"sync"
)

// All simulated hosts share the processors of one machine, and all of them hash the same large
// programs in every run. Without instructions for SHA-256 that is most of their work. So the
// state of SHA-256 after each chunk is remembered. Every byte is still read, and a changed one
// changes the sum.
const chunkSize = 1 << 20

// chunkKey identifies a chunk at its place in a file.
type chunkKey struct {
	before  string // the state of SHA-256
	content uint64
}

var (
	chunkSeed   = maphash.MakeSeed()
	chunkStates sync.Map // from chunkKey to the state after the chunk
	chunks      = sync.Pool{New: func() any { return new([chunkSize]byte) }}
)

// resumableHash is what sha256.New is documented to return.
type resumableHash interface {
	hash.Hash
	encoding.BinaryMarshaler
	encoding.BinaryUnmarshaler
}

// checksum returns the SHA-256 of what r reads.
func checksum(r io.Reader) ([]byte, error) {
	h := sha256.New().(resumableHash)
	chunk := chunks.Get().(*[chunkSize]byte)
	defer chunks.Put(chunk)
	for {
		n, err := io.ReadFull(r, chunk[:])
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			h.Write(chunk[:n])
			return h.Sum(nil), nil
		}
		if err == nil {
			err = writeChunk(h, chunk[:])
		}
		if err != nil {
			return nil, err
		}
	}
}

func writeChunk(h resumableHash, chunk []byte) error {
	before, err := h.MarshalBinary()
	if err != nil {
		return err
	}
	key := chunkKey{string(before), maphash.Bytes(chunkSeed, chunk)}
	if after, ok := chunkStates.Load(key); ok {
		return h.UnmarshalBinary(after.([]byte))
	}
	h.Write(chunk)
	after, err := h.MarshalBinary()
	if err == nil {
		chunkStates.Store(key, after)
	}
	return err
}
