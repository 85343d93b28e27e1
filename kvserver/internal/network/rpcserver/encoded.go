package rpcserver

import (
	"encoding/binary"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// partSize is the size of the parts of a large response. Their memory is used again: the first parts are
// free while the client still receives the last ones.
const partSize = 64 << 10

var parts = sync.Pool{New: func() any { return new([partSize]byte) }}

// recyclePart keeps a part for later. It ignores other buffers.
func recyclePart(part []byte) {
	if cap(part) == partSize {
		parts.Put((*[partSize]byte)(part[:partSize]))
	}
}

// Encoded is a response that a method has encoded itself. It begins with NewEncoded.
type Encoded struct {
	first message
	rest  [][]byte
	// outer, unless 0, is the only field of the response. Its content is rest.
	outer protowire.Number
}

// NewEncoded begins a response.
func NewEncoded() *Encoded { return &Encoded{first: append(newBuffer(), make([]byte, prefixSize)...)} }

// NewEncodedField begins a response that has one message in a field. Add and Merge fill that message.
func NewEncodedField(field protowire.Number) *Encoded {
	return &Encoded{first: make([]byte, prefixSize), outer: field}
}

// Reset removes all fields.
func (e *Encoded) Reset() {
	for _, part := range e.rest {
		recyclePart(part)
	}
	e.first, e.rest = e.first[:prefixSize], nil
}

// Add adds a field.
func (e *Encoded) Add(field protowire.Number, value []byte) {
	var head [2 * binary.MaxVarintLen64]byte
	e.write(protowire.AppendVarint(protowire.AppendTag(head[:0], field, protowire.BytesType), uint64(len(value))))
	e.write(value)
}

// write fills every part, so that a response takes no more memory than its size.
func (e *Encoded) write(data []byte) {
	for {
		last := e.last()
		fits := min(len(data), max(partSize-len(*last), 0))
		*last = append(*last, data[:fits]...)
		if data = data[fits:]; len(data) == 0 {
			return
		}
		e.addPart()
	}
}

func (e *Encoded) addPart() { e.rest = append(e.rest, parts.Get().(*[partSize]byte)[:0]) }

// Merge adds the fields of a message.
func (e *Encoded) Merge(m proto.Message) (err error) {
	last := e.last()
	*last, err = proto.MarshalOptions{}.MarshalAppend(*last, m)
	return err
}

func (e *Encoded) last() *[]byte {
	if len(e.rest) == 0 && e.outer != 0 {
		e.addPart()
	}
	if len(e.rest) == 0 {
		return (*[]byte)(&e.first)
	}
	return &e.rest[len(e.rest)-1]
}

// Size returns the bytes of all fields.
func (e *Encoded) Size() int { return len(e.first) - prefixSize + sizeOf(e.rest) }

// finish returns the message.
func (e *Encoded) finish() (first message, rest [][]byte) {
	if e.outer != 0 {
		size := sizeOf(e.rest)
		e.first = protowire.AppendVarint(protowire.AppendTag(e.first, e.outer, protowire.BytesType), uint64(size))
		if len(e.rest) == 1 { // a small message must not hold a whole part while it waits for its client
			e.first = append(e.first, e.rest[0]...)
			recyclePart(e.rest[0])
			e.rest = nil
		}
	}
	binary.BigEndian.PutUint32(e.first[1:], uint32(e.Size()))
	return e.first, e.rest
}

func sizeOf(parts [][]byte) (size int) {
	for _, part := range parts {
		size += len(part)
	}
	return size
}
