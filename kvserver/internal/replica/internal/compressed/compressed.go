// Package compressed has the second form of a batch: a version byte, the length of the plain batch
// in four bytes, and the plain batch as a Zstandard frame.
//
// Members can have different forms of one entry. Only the plain form is applied, compared or backed up.
package compressed

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/zstd"
)

const (
	// version follows that of machine.EncodeBatch.
	version   = 2
	headerLen = 1 + 4
	// Smaller batches gain too little. Larger ones are single requests, and would delay the next batch.
	smallest, largest = 256, 4 << 20
)

// The constructors fail only for invalid options. The log and the connections have their own checksums.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2), zstd.WithWindowSize(256<<10), zstd.WithEncoderCRC(false))
		return e
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true))
		return d
	})
)

// Batch returns the compressed form of a batch, or the batch itself if that saves less than an eighth.
func Batch(plain []byte) []byte {
	if len(plain) < smallest || len(plain) > largest {
		return plain
	}
	header := binary.BigEndian.AppendUint32(append(make([]byte, 0, len(plain)/2), version), uint32(len(plain)))
	if data := encoder().EncodeAll(plain, header); len(data) <= len(plain)-len(plain)/8 {
		return data
	}
	return plain
}

func isCompressed(entry *raft.Log) bool {
	return entry.Type == raft.LogCommand && len(entry.Data) >= headerLen && entry.Data[0] == version
}

// PlainSize returns the length of what Plain returns.
func PlainSize(entry *raft.Log) int {
	if !isCompressed(entry) {
		return len(entry.Data)
	}
	return int(binary.BigEndian.Uint32(entry.Data[1:]))
}

// Plain returns the data of any entry without compression.
func Plain(entry *raft.Log) ([]byte, error) {
	if !isCompressed(entry) {
		return entry.Data, nil
	}
	size := PlainSize(entry)
	if size > largest {
		return nil, fmt.Errorf("decompress entry %d: it announces %d bytes", entry.Index, size)
	}
	const slack = 16 // lets the decoder copy whole words
	plain, err := decoder().DecodeAll(entry.Data[headerLen:], make([]byte, 0, size+slack))
	if err != nil {
		return nil, fmt.Errorf("decompress entry %d: %w", entry.Index, err)
	}
	if len(plain) != size {
		return nil, fmt.Errorf("decompress entry %d: it has %d bytes instead of %d", entry.Index, len(plain), size)
	}
	return plain, nil
}

// Expand replaces the compressed entries by plain copies.
func Expand(entries []*raft.Log) (err error) {
	for i, entry := range entries {
		if !isCompressed(entry) {
			continue
		}
		plain := *entry
		if plain.Data, err = Plain(entry); err != nil {
			return err
		}
		entries[i] = &plain
	}
	return nil
}
