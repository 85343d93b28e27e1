package grpcload

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	bufferSize = 64 << 10
	// ownWindow is how much the server may send before it waits for us.
	ownWindow     = 1 << 30
	initialWindow = 65535 // of HTTP/2
	messageHeader = 5     // of gRPC: compressed, length
)

// conn is one HTTP/2 connection. A single goroutine reads and writes it.
type conn struct {
	load Load
	left *atomic.Int64 // requests that no connection has taken yet
	net  net.Conn

	reader *bufio.Reader
	writer *bufio.Writer
	framer *http2.Framer

	encoder *hpack.Encoder
	block   bytes.Buffer // of the encoder
	decoder *hpack.Decoder
	headers []hpack.HeaderField
	message []byte

	next       uint32 // ID of the next stream
	open       int
	sendWindow int64
	received   uint32 // bytes that the server does not know to be read

	begun     []time.Time // by stream
	answered  []int       // bytes, by stream
	latencies []time.Duration
	status    string // of gRPC, in the headers that were read last
}

func dial(ctx context.Context, load Load, endpoint string, left *atomic.Int64) (*conn, error) {
	open, scheme := new(net.Dialer).DialContext, "http"
	if load.TLS != nil {
		open, scheme = (&tls.Dialer{Config: load.TLS}).DialContext, "https"
	}
	connection, err := open(ctx, "tcp", endpoint)
	if err != nil {
		return nil, err
	}
	c := &conn{
		load: load, left: left, net: connection,
		reader: bufio.NewReaderSize(connection, bufferSize), writer: bufio.NewWriterSize(connection, bufferSize),
		next: 1, sendWindow: initialWindow,
		headers: []hpack.HeaderField{
			{Name: ":method", Value: "POST"}, {Name: ":scheme", Value: scheme}, {Name: ":path", Value: load.Method}, {Name: ":authority", Value: endpoint},
			{Name: "content-type", Value: "application/grpc"}, {Name: "te", Value: "trailers"},
		},
	}
	c.framer = http2.NewFramer(c.writer, c.reader)
	c.framer.SetReuseFrames()
	c.encoder = hpack.NewEncoder(&c.block)
	c.decoder = hpack.NewDecoder(4096, func(field hpack.HeaderField) {
		if field.Name == "grpc-status" {
			c.status = field.Value
		}
	})
	_, err = c.writer.WriteString(http2.ClientPreface)
	err = errors.Join(err,
		c.framer.WriteSettings(http2.Setting{ID: http2.SettingEnablePush, Val: 0}, http2.Setting{ID: http2.SettingInitialWindowSize, Val: ownWindow}),
		c.framer.WriteWindowUpdate(0, ownWindow-initialWindow),
		c.writer.Flush())
	if err != nil {
		return nil, errors.Join(err, connection.Close())
	}
	return c, nil
}

// run sends requests until none is left, and reads their responses.
func (c *conn) run() error {
	for {
		for c.open < c.load.Streams {
			if more, err := c.send(); err != nil {
				return err
			} else if !more {
				break
			}
		}
		if c.open == 0 && c.left.Load() <= 0 {
			return nil
		}
		if c.reader.Buffered() == 0 {
			if err := c.writer.Flush(); err != nil {
				return err
			}
		}
		frame, err := c.framer.ReadFrame()
		if err != nil {
			return err
		}
		if err := c.read(frame); err != nil {
			return err
		}
	}
}

// send begins a request. It returns false if none can be sent now.
func (c *conn) send() (more bool, err error) {
	if c.sendWindow < bufferSize/2 || c.left.Add(-1) < 0 {
		return false, nil
	}
	c.message = c.load.Request(append(c.message[:0], make([]byte, messageHeader)...))
	binary.BigEndian.PutUint32(c.message[1:], uint32(len(c.message)-messageHeader))
	c.block.Reset()
	for _, field := range c.headers {
		if err := c.encoder.WriteField(field); err != nil {
			return false, err
		}
	}
	c.begun, c.answered = append(c.begun, time.Now()), append(c.answered, 0)
	if err := c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: c.next, BlockFragment: c.block.Bytes(), EndHeaders: true}); err != nil {
		return false, err
	}
	c.sendWindow -= int64(len(c.message))
	c.open++
	err = c.framer.WriteData(c.next, true, c.message)
	c.next += 2
	return true, err
}

func (c *conn) read(frame http2.Frame) error {
	switch f := frame.(type) {
	case *http2.DataFrame:
		c.answered[f.StreamID/2] += len(f.Data())
		if c.received += f.Length; c.received > ownWindow/2 {
			if err := c.framer.WriteWindowUpdate(0, c.received); err != nil {
				return err
			}
			c.received = 0
		}
		if f.StreamEnded() {
			return errors.New("a response has no status")
		}
	case *http2.HeadersFrame:
		if _, err := c.decoder.Write(f.HeaderBlockFragment()); err != nil {
			return err
		}
		if !f.HeadersEnded() {
			return errors.New("the headers of a response do not fit into a frame")
		}
		if f.StreamEnded() {
			return c.end(int(f.StreamID / 2))
		}
	case *http2.SettingsFrame:
		if f.IsAck() {
			return nil
		}
		if size, ok := f.Value(http2.SettingHeaderTableSize); ok {
			c.encoder.SetMaxDynamicTableSizeLimit(min(size, math.MaxUint16))
		}
		return c.framer.WriteSettingsAck()
	case *http2.PingFrame:
		if !f.IsAck() {
			return c.framer.WritePing(true, f.Data)
		}
	case *http2.WindowUpdateFrame:
		if f.StreamID == 0 {
			c.sendWindow += int64(f.Increment)
		}
	case *http2.RSTStreamFrame:
		return fmt.Errorf("the server ended a request: %v", f.ErrCode)
	case *http2.GoAwayFrame:
		return fmt.Errorf("the server ended the connection: %v", f.ErrCode)
	}
	return nil
}

// end completes a request.
func (c *conn) end(stream int) error {
	if c.status != "0" {
		return fmt.Errorf("a request failed with status %s", c.status)
	}
	if got := c.answered[stream] - messageHeader; got < c.load.Least {
		return fmt.Errorf("a response has %d bytes, at least %d are expected", got, c.load.Least)
	}
	c.status = ""
	c.open--
	c.latencies = append(c.latencies, time.Since(c.begun[stream]))
	return nil
}
