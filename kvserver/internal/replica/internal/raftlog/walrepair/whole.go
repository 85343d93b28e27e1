package walrepair

import (
	"bytes"
	"encoding/binary"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// WholeEntries returns the encoded entries of all complete writes in the content of a segment, also of
// those behind damage. isLast reports that no later write was ever complete, as far as the file can show that.
func WholeEntries(content []byte, info types.SegmentInfo) (entries [][]byte, isLast bool) {
	isTruncated := len(content) < int(info.SizeLimit)
	data := bytes.TrimRight(content, "\x00")
	data = append(data, zeros[:-len(data)&(frameHeaderBytes-1)]...)
	next := info.BaseIndex
	for at, frames := 0, fileHeaderBytes; at < len(data); frames = 0 {
		size := completeBytes(data[at:], frames)
		if size == 0 {
			rest := remains{data: data[at:], start: int64(at), next: next}
			later, index, found := rest.laterWrite()
			if !found {
				return entries, !isTruncated && rest.requireTorn() == nil
			}
			at, next = int(later), index
			continue
		}
		for write := data[at+frames : at+size-frameHeaderBytes]; len(write) > 0; write = write[frameBytes(write):] {
			if write[0] == segment.FrameEntry {
				entries = append(entries, write[frameHeaderBytes:][:binary.LittleEndian.Uint32(write[4:])])
				next++
			}
		}
		at += size
	}
	return entries, !isTruncated
}
