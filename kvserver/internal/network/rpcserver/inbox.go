package rpcserver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/base/intake"
)

// uncounted is the size up to which a message on a stream is never refused, which would end all watches of the stream.
const uncounted = 4 << 10

// Messages is how the messages of clients are read.
type Messages struct {
	// MaxMessage bounds a message in bytes.
	MaxMessage int
	// Received counts the bytes of messages; nil counts nothing.
	Received func(bytes int)
}

// checkSize returns grpc-go's error for a message of a client that is too large.
func (m Messages) checkSize(size int) error {
	if size > m.MaxMessage || size < 0 {
		return status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", size, m.MaxMessage)
	}
	return nil
}

// decode reads a message when its request has the memory for that.
func (m Messages) decode(ctx context.Context, request *intake.Request, data []byte, into any) error {
	if m.Received != nil {
		m.Received(len(data))
	}
	if err := request.BeforeMessage(ctx, data, into.(proto.Message), m.MaxMessage); err != nil {
		return ended(err)
	}
	if err := proto.Unmarshal(data, into.(proto.Message)); err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return nil
}

// inbox reads the messages of one request as they arrive, and waits for the admission of large ones. Its errors are those of grpc-go.
type inbox struct {
	Messages
	ctx     context.Context
	request *intake.Request
	// fill is io.ReadFull on the body. The client gets its window back only for what it has read.
	fill     func([]byte) error
	encoding string
	free     int // the size up to which a message does not count
}

// read returns io.EOF after the last message. The message counts until the request is released.
func (in *inbox) read(into any) error {
	prefix := make(message, prefixSize)
	if err := in.fill(prefix); err != nil {
		return ended(err)
	}
	size, plain := prefix.size()
	if err := in.checkSize(size); err != nil {
		return err
	}
	data, err := in.collect(size)
	defer recycle(data)
	if err == nil && !plain {
		data, err = in.unpack(prefix[0], data)
	}
	if err != nil {
		return ended(err)
	}
	return in.decode(in.ctx, in.request, data, into)
}

func (in *inbox) collect(size int) (data []byte, err error) {
	if data = newBuffer(); size > intake.Window {
		if err := in.request.Await(in.ctx, size); err != nil {
			return data, err
		}
		data = slices.Grow(data, size)
	}
	for len(data) < size { // in steps, so that the account sees the progress of the sender
		had, step := len(data), min(size-len(data), frameSize)
		if size > in.free {
			if err := in.request.Received(step); err != nil {
				return data, err
			}
		}
		data = slices.Grow(data, step)[:had+step]
		switch err := in.fill(data[had:]); {
		case errors.Is(err, io.EOF):
			return data, io.ErrUnexpectedEOF
		case err != nil:
			return data, err
		}
	}
	return data, nil
}

// unpack decompresses a message. A few kilobytes can become the largest one, so it waits like that if the result is not small.
func (in *inbox) unpack(format byte, packed []byte) ([]byte, error) {
	compressor := encoding.GetCompressor(in.encoding)
	switch {
	case format != 1:
		return nil, status.Errorf(codes.Internal, "grpc: received unexpected payload format %d", format)
	case compressor == nil: // grpc-go has refused an unknown one
		return nil, status.Error(codes.Internal, "grpc: compressed flag set with identity or empty encoding")
	}
	data, err := decompress(compressor, packed, intake.Window)
	if err != nil {
		return nil, err
	}
	if len(data) > intake.Window {
		// It begins again afterwards, because the state of a decompressor is larger than what a waiting request counts.
		if err := in.request.Await(in.ctx, len(packed)+in.MaxMessage); err != nil {
			return nil, err
		}
		if data, err = decompress(compressor, packed, in.MaxMessage); err != nil {
			return nil, err
		}
		in.request.Shrink(len(packed) + len(data))
	}
	if len(data) > in.MaxMessage {
		return nil, status.Errorf(codes.ResourceExhausted, "grpc: received message after decompression larger than max %d", in.MaxMessage)
	}
	if len(data) <= in.free {
		return data, nil
	}
	return data, in.request.Received(len(data))
}

// decompress returns at most one byte more than the limit.
func decompress(compressor encoding.Compressor, packed []byte, limit int) ([]byte, error) {
	reader, err := compressor.Decompress(bytes.NewReader(packed))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to decompress the message: %v", err)
	}
	if closer, ok := reader.(io.Closer); ok {
		defer closer.Close() //nolint:errcheck // it only returns the decompressor to its pool
	}
	data, err := io.ReadAll(io.LimitReader(reader, int64(limit)+1))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to read decompressed data: %v", err)
	}
	return data, nil
}

// ended returns the error for the end of the body.
func ended(err error) error {
	if _, isStatus := status.FromError(err); isStatus {
		return err
	}
	switch {
	case errors.Is(err, io.EOF):
		return io.EOF
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	case errors.Is(err, io.ErrUnexpectedEOF):
		return status.Error(codes.Internal, err.Error())
	}
	return status.Error(codes.Unavailable, err.Error()) // the connection has ended
}
