package rpcserver

import (
	"encoding/binary"
	"math"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// encodeBefore returns the beginning of a message that ends with shared fields. It takes no buffer
// of the pool: those can be large, and each of many streams holds several beginnings.
func encodeBefore(own proto.Message, shared []byte) (message, error) {
	size := proto.Size(own)
	if size+len(shared) > math.MaxInt32 {
		return nil, status.Errorf(codes.ResourceExhausted, "trying to send message larger than max (%d vs. %d)", size+len(shared), math.MaxInt32)
	}
	data := binary.BigEndian.AppendUint32(make([]byte, 1, prefixSize+size), uint32(size+len(shared)))
	return proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(data, own)
}

// sendShared adds a message without copying its shared fields. The lock is held.
func (s *stream) sendShared(own message, shared []byte) {
	s.shares, s.rest = true, append(s.rest, own, shared)
	if len(s.data) == 0 {
		s.nextPart()
	}
	s.conn.resume(s)
}
