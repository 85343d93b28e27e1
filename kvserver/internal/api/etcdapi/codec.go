package etcdapi

import (
	"slices"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	"muster/kvserver/internal/base/budget"
)

// budgetCodec lets grpc-go send a *budget.Response. grpc-go frees each buffer of a message when it
// has written it, and gives no other sign of progress.
type budgetCodec struct {
	encoding.CodecV2
	sent func(bytes int) // counts the shared fields, which the inner codec does not see
}

// Marshal implements encoding.CodecV2.
func (c budgetCodec) Marshal(message any) (mem.BufferSlice, error) {
	response, ok := message.(*budget.Response)
	if !ok {
		return c.CodecV2.Marshal(message)
	}
	own, err := c.CodecV2.Marshal(response.Message)
	c.sent(len(response.Shared))
	hold := response.Hold
	if hold == nil {
		return append(own, mem.SliceBuffer(response.Shared)), err
	}
	if err != nil {
		hold.Release()
		return nil, err
	}
	defer own.Free()
	response.Message = nil
	var parts mem.BufferSlice
	reported := 0
	add := func(part []byte) {
		if part = slices.Clip(part); !mem.IsBelowBufferPoolingThreshold(len(part)) {
			reported += len(part)
		}
		parts = append(parts, mem.NewBuffer(&part, sentParts{hold: hold}))
	}
	for _, buffer := range own {
		for part := range slices.Chunk(buffer.ReadOnlyData(), budgetStep) {
			add(slices.Clone(part)) // so that it is freed by itself
		}
	}
	for part := range slices.Chunk(response.Shared, budgetStep) {
		add(part)
	}
	hold.Sending(reported)
	return parts, nil
}

// sentParts is the pool to which grpc-go returns the parts of one response.
type sentParts struct {
	mem.NopBufferPool
	hold *budget.Hold
}

// Put implements mem.BufferPool.
func (s sentParts) Put(part *[]byte) { s.hold.Sent(len(*part)) }
