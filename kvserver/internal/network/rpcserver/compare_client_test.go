package rpcserver_test

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"net"
	"sync"
	"testing"
	"testing/synctest"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const initialWindow = 1<<16 - 1

// frameClient is a client on raw frames with explicit flow control, for a synctest bubble.
type frameClient struct {
	t       *testing.T
	conn    net.Conn
	framer  *http2.Framer
	encoder *hpack.Encoder
	block   bytes.Buffer

	mu                sync.Mutex
	calls             []*frameCall
	window, newWindow int           // of the server
	taken             int           // bytes for which the server has no credit on the connection
	paused            chan struct{} // unless nil, the socket is not read
	ended             string
}

// frameCall is one request of a frameClient.
type frameCall struct {
	id                uint32
	unsent            []byte
	closing, closed   bool
	reading, deadline bool
	window, taken     int

	received int
	checksum uint32
	result   string // empty while the request runs
	resets   int
}

func newFrameClient(t *testing.T, conn net.Conn, window uint32) *frameClient {
	c := &frameClient{t: t, conn: conn, framer: http2.NewFramer(conn, conn), window: initialWindow, newWindow: initialWindow}
	c.encoder, c.framer.ReadMetaHeaders = hpack.NewEncoder(&c.block), hpack.NewDecoder(4096, nil)
	go c.read()
	_, err := conn.Write([]byte(http2.ClientPreface))
	c.must(err)
	c.setWindow(window)
	c.settle()
	c.must(c.framer.WriteSettingsAck())
	return c
}

func (c *frameClient) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Errorf("write to the server: %v", err)
	}
}

func (c *frameClient) setWindow(window uint32) {
	c.must(c.framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window}))
}

func (c *frameClient) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *frameClient) read() {
	for {
		frame, err := c.framer.ReadFrame()
		if err != nil {
			c.locked(func() { c.ended += " closed" })
			return
		}
		var paused chan struct{}
		c.locked(func() { c.record(frame); paused = c.paused })
		if paused != nil {
			<-paused
		}
	}
}

func (c *frameClient) record(frame http2.Frame) {
	var call *frameCall
	if id := frame.Header().StreamID; id > 0 {
		call = c.calls[id/2]
	}
	switch f := frame.(type) {
	case *http2.SettingsFrame:
		if window, ok := f.Value(http2.SettingInitialWindowSize); ok {
			c.newWindow = int(window)
		}
	case *http2.WindowUpdateFrame:
		if call == nil {
			c.window += int(f.Increment)
		} else {
			call.window += int(f.Increment)
		}
	case *http2.DataFrame:
		size := len(f.Data())
		c.taken, call.taken, call.received = c.taken+size, call.taken+size, call.received+size
		call.checksum = crc32.Update(call.checksum, crc32.IEEETable, f.Data())
	case *http2.MetaHeadersFrame:
		fields := map[string]string{}
		for _, field := range f.Fields {
			fields[field.Name] = field.Value
		}
		if f.StreamEnded() {
			call.result = cmp.Or(call.result, "status "+fields["grpc-status"]+" "+fields["grpc-message"])
		}
	case *http2.RSTStreamFrame:
		call.result = cmp.Or(call.result, "reset "+f.ErrCode.String())
		call.resets++
	case *http2.GoAwayFrame:
		c.ended += " " + f.ErrCode.String()
	}
}

func (c *frameClient) open(call frameCall, path string, more [][2]string) {
	c.locked(func() {
		call.id, call.window = uint32(2*len(c.calls)+1), c.newWindow
		c.calls = append(c.calls, &call)
	})
	c.block.Reset()
	fields := [][2]string{{":method", "POST"}, {":scheme", "http"}, {":path", path}, {":authority", "a"}, {"content-type", "application/grpc"}, {"te", "trailers"}}
	for _, field := range append(fields, more...) {
		c.must(c.encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}))
	}
	c.must(c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: call.id, BlockFragment: c.block.Bytes(), EndHeaders: true}))
}

func (c *frameClient) cancel(call *frameCall) {
	c.locked(func() { call.result = "canceled" })
	c.must(c.framer.WriteRSTStream(call.id, http2.ErrCodeCancel))
}

// settle sends data and credit until neither side can do more. No time passes.
func (c *frameClient) settle() {
	for {
		synctest.Wait()
		var frames bytes.Buffer
		c.locked(func() { c.due(http2.NewFramer(&frames, nil)) })
		if frames.Len() == 0 {
			return
		}
		_, err := c.conn.Write(frames.Bytes())
		c.must(err)
	}
}

func (c *frameClient) due(out *http2.Framer) {
	if c.taken > 0 {
		c.must(out.WriteWindowUpdate(0, uint32(c.taken)))
		c.taken = 0
	}
	for _, call := range c.calls {
		if call.result != "" {
			continue
		}
		if call.reading && call.taken > 0 {
			c.must(out.WriteWindowUpdate(call.id, uint32(2*call.taken))) // a small window grows
			call.taken = 0
		}
		for len(call.unsent) > 0 && min(c.window, call.window) > 0 {
			size := min(len(call.unsent), c.window, call.window, 16<<10)
			c.must(out.WriteData(call.id, false, call.unsent[:size]))
			call.unsent, call.window, c.window = call.unsent[size:], call.window-size, c.window-size
		}
		if len(call.unsent) == 0 && call.closing && !call.closed {
			call.closed = true
			c.must(out.WriteData(call.id, true, nil))
		}
	}
}

// state is all that the client knows about a request.
func (call *frameCall) state() string {
	result, again := call.result, call.resets > 1
	// In grpc-go the reset at the deadline races with the status of the handler.
	if call.deadline && (result == "reset CANCEL" || result == "status 4 context deadline exceeded" || result == "status 1 context canceled") {
		result, again = "deadline", false
	}
	return fmt.Sprintf("%d bytes with checksum %x, result %q, reset twice: %v", call.received, call.checksum, result, again)
}
