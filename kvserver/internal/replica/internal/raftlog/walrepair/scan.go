package walrepair

import (
	"bufio"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// The layout of a segment is in raft-wal's segment/format.go: a file header,
// then frames. A frame has a type, three bytes of zero, and a length or a
// checksum; the payload is padded to 8 bytes. A write ends with a commit frame.
// Its checksum covers everything since the commit frame before.
const (
	fileHeaderBytes  = 32
	frameHeaderBytes = 8
)

// content is what the complete writes at the start of a segment hold.
type content struct {
	last, end  int64 // where the last complete write begins and ends
	entries    int
	indexStart int64 // offset of the index; 0 while the segment is not sealed
}

// scan reads a segment up to the first write that is not complete.
func scan(file types.ReadableFile) (content, error) {
	source := bufio.NewReaderSize(io.NewSectionReader(file, 0, math.MaxInt64), chunkBytes)
	hash := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	reader := io.TeeReader(source, hash)
	var complete, next content
	at, err := io.CopyN(io.Discard, reader, fileHeaderBytes)
	for ; err == nil; at += frameHeaderBytes {
		sum := hash.Sum32()
		var header [frameHeaderBytes]byte
		if _, err = io.ReadFull(reader, header[:]); err != nil {
			break
		}
		value := binary.LittleEndian.Uint32(header[4:])
		switch header[0] {
		case segment.FrameCommit:
			if sum != value {
				return complete, nil
			}
			next.last, next.end = complete.end, at+frameHeaderBytes
			complete = next
			hash.Reset()
			continue
		case segment.FrameEntry:
			next.entries++
		case segment.FrameIndex:
			next.indexStart = at + frameHeaderBytes
		default:
			return complete, nil
		}
		var payload int64
		payload, err = io.CopyN(io.Discard, reader, (int64(value)+frameHeaderBytes-1)/frameHeaderBytes*frameHeaderBytes)
		at += payload
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = nil
	}
	return complete, err
}
