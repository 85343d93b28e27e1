package mvcc

import (
	"bytes"
	"context"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Chunk is a part of what a range has.
type Chunk struct {
	// Revision is the current one.
	Revision int64
	// KeyValues are in key order.
	KeyValues []*mvccpb.KeyValue
	// Encoded is the number of keys that EncodedChunk has put into the fields instead.
	Encoded int
	// Next is the first key that the range has beyond the chunk; nil when there
	// is none.
	Next []byte
}

// Chunk returns the beginning of a range: as many keys as the limit allows,
// but no more once they have maxBytes together. Unlike Range it counts nothing,
// and neither sorts nor filters. Errors are those of Range.
func (s *Store) Chunk(ctx context.Context, r *pb.RangeRequest, maxBytes int) (Chunk, error) {
	return s.EncodedChunk(ctx, r, maxBytes, nil)
}

// EncodedChunk is to Chunk what EncodedRange is to Range. fields may be nil.
func (s *Store) EncodedChunk(ctx context.Context, r *pb.RangeRequest, maxBytes int, fields Fields) (Chunk, error) {
	for {
		if fields != nil {
			fields.Reset()
		}
		head := s.Head()
		chunk, err := s.view(s.reads, head).chunk(ctx, r, maxBytes, fields)
		if s.Head().Compacted == head.Compacted {
			return chunk, err
		}
		// As in Range: versions may have been missing.
	}
}

func (v View) chunk(ctx context.Context, r *pb.RangeRequest, maxBytes int, fields Fields) (Chunk, error) {
	rev, err := v.resolve(r.Revision)
	if err != nil {
		return Chunk{}, err
	}
	limit := r.Limit
	if limit <= 0 {
		limit = math.MaxInt64
	}
	chunk, size := Chunk{Revision: v.head.Current}, 0
	meter := meterOf(ctx)
	records := recordReader{ctx: ctx, reader: v.reader, keysOnly: r.KeysOnly}
	err = v.walk(ctx, r.Key, r.RangeEnd, rev, func(found version) (bool, error) {
		if int64(len(chunk.KeyValues)+chunk.Encoded) >= limit || size >= maxBytes {
			chunk.Next = bytes.Clone(found.key()) // only a range has a second key
			return false, nil
		}
		raw, err := records.of(found)
		if err != nil {
			return false, err
		}
		record, err := decodeRecord(raw)
		if err != nil {
			return false, err
		}
		size += len(record.Key) + len(record.Value)
		if fields == nil {
			chunk.KeyValues = append(chunk.KeyValues, record.KeyValue())
			return true, meter.Collect(decodedSize(record))
		}
		fields.Add(fieldKvs, raw)
		chunk.Encoded++
		return true, meter.Collect(len(raw))
	})
	if err := records.close(err); err != nil {
		return Chunk{}, err
	}
	return chunk, nil
}
