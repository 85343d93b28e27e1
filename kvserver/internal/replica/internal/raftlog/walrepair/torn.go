package walrepair

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft-wal/segment"
)

// sectorBytes is the smallest unit that a disk writes as a whole.
const sectorBytes = 512

// errChanged is wrapped for content that no interrupted write can have left.
var errChanged = errors.New("it is not what was written")

// remains are the bytes behind the last complete write of a segment, up to the last one that is not zero.
//
// A new segment is filled with zeros, and a write begins only when the one before is synced. A stop therefore
// leaves parts of one write, with zeros for each sector that has not reached the disk.
type remains struct {
	data  []byte
	start int64  // in the file
	next  uint64 // the index of the first entry that the complete writes lack
}

// requireTorn returns errChanged unless a stop during one write explains the remains.
func (r remains) requireTorn() error {
	if at, index, found := r.laterWrite(); found {
		return fmt.Errorf("entry %d at byte %d: %w, and the complete write of entry %d follows at byte %d",
			r.next, r.start, errChanged, index, at)
	}
	looksWhole := isCommit(r.data[len(r.data)-frameHeaderBytes:]) && !r.lacksASector() && !r.endsInACopiedWrite()
	if looksWhole || !r.framesOfOneWrite() {
		return fmt.Errorf("entry %d at byte %d: %w", r.next, r.start, errChanged)
	}
	return nil
}

// framesOfOneWrite follows the frames for as long as their headers have reached the disk.
func (r remains) framesOfOneWrite() bool {
	at := 0
	if r.start == 0 {
		at = fileHeaderBytes
	}
	for at < len(r.data) {
		header := r.data[at : at+frameHeaderBytes]
		switch {
		case isZero(header): // a sector is lost as a whole
			return isZero(r.sectorAround(at))
		case isCommit(header): // a further write shows that this one was synced
			return at+frameHeaderBytes == len(r.data)
		case !hasPayload(header):
			return false
		}
		at += frameBytes(header)
	}
	return true
}

// sectorAround returns the part of the remains that shares a sector with the byte at an offset in them.
func (r remains) sectorAround(at int) []byte {
	first := at - int((r.start+int64(at))%sectorBytes)
	return r.data[max(0, first):min(len(r.data), first+sectorBytes)]
}

func (r remains) lacksASector() bool {
	for at := 0; at < len(r.data); {
		sector := r.sectorAround(at)
		if isZero(sector) {
			return true
		}
		at += len(sector)
	}
	return false
}

// laterWrite searches for a complete write, and returns its offset in the file and the index of its first entry.
// The frames before it may be lost or damaged, so it can begin anywhere.
func (r remains) laterWrite() (offset int64, index uint64, found bool) {
	for at := frameHeaderBytes; at < len(r.data); at += frameHeaderBytes {
		write := r.data[at:]
		if !hasType(write, segment.FrameEntry) {
			continue
		}
		// A value may contain a piece of a raft log. Its entries would not continue this one.
		index, _ = binary.Uvarint(write[frameHeaderBytes:])
		continues := index > r.next && index-r.next <= uint64(at/frameHeaderBytes)
		if continues && completeBytes(write, 0) > 0 {
			return r.start + int64(at), index, true
		}
	}
	return 0, 0, false
}

// endsInACopiedWrite reports that the last commit frame closes a piece of a raft log in a value, and so not the torn write.
func (r remains) endsInACopiedWrite() bool {
	for at := frameHeaderBytes; at < len(r.data); at += frameHeaderBytes {
		if !hasType(r.data[at:], segment.FrameEntry) {
			continue
		}
		// The checksum of the first write of a segment includes the header of the file.
		withHeader := at > fileHeaderBytes && completeBytes(r.data[at-fileHeaderBytes:], fileHeaderBytes) == len(r.data)-at+fileHeaderBytes
		if withHeader || completeBytes(r.data[at:], 0) == len(r.data)-at {
			return true
		}
	}
	return false
}

// completeBytes returns the length of the write that data begins with if its checksum matches, and otherwise 0.
// Its frames begin at an offset.
func completeBytes(data []byte, at int) int {
	for at < len(data) {
		header := data[at : at+frameHeaderBytes]
		if hasPayload(header) {
			at += frameBytes(header)
			continue
		}
		if isCommit(header) && binary.LittleEndian.Uint32(header[4:]) == crc32.Checksum(data[:at], crc32.MakeTable(crc32.Castagnoli)) {
			return at + frameHeaderBytes
		}
		break
	}
	return 0
}

func hasType(header []byte, frameType byte) bool {
	return bytes.Equal(header[:4], []byte{frameType, 0, 0, 0})
}

func isCommit(header []byte) bool { return hasType(header, segment.FrameCommit) }

func hasPayload(header []byte) bool {
	return hasType(header, segment.FrameEntry) || hasType(header, segment.FrameIndex)
}

// frameBytes is the size of a frame with a payload. A damaged length is capped, so that it fits an int of 32 bits.
func frameBytes(header []byte) int {
	length := int(min(binary.LittleEndian.Uint32(header[4:]), 1<<30))
	return frameHeaderBytes + (length+frameHeaderBytes-1)/frameHeaderBytes*frameHeaderBytes
}
