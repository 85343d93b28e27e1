package rpcserver

import (
	"bufio"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"muster/kvserver/internal/base/intake"
)

const (
	readBuffer = 8 << 10
	// frameSize is the largest frame that both sides send; the default of HTTP/2.
	frameSize = 16 << 10
	// requestWindow is how many bytes of all its requests a client may send before the server has read them.
	requestWindow = 1 << 20
	// defaultWindow is the window of a connection before the first update.
	defaultWindow = 1<<16 - 1
	// maxUntaken is how many bytes of small responses may wait for a client; see Congested.
	maxUntaken = 32 << 20
)

// conn is one HTTP/2 connection. One goroutine reads its frames. The goroutines that handle requests
// write the responses; see output.
type conn struct {
	server *Server
	raw    net.Conn
	ctx    context.Context // of all requests; has the peer
	cancel context.CancelFunc
	sender *intake.Sender

	// Only the reading goroutine uses these.
	reader *bufio.Reader
	framer *http2.Framer
	fields *fieldReader
	block  []byte // header fields of an incomplete block

	pings  pingRule
	opened uint32        // highest stream that the client has opened; written under the lock
	frames atomic.Uint64 // that were read

	untaken        atomic.Int64 // bytes of unary responses outside the budget that wait for the client
	fewerAbandoned chan struct{}

	mu     sync.Mutex
	output output
	probed bool // a windowProbe waits for its answer

	streams map[uint32]*stream // that have not ended on both sides
	// abandoned is how many canceled requests are still handled.
	abandoned int
	running   int // requests that are handled here
	left      int // of the window for requests
	// window is how many bytes of messages the client accepts, and newWindow that of a new stream.
	window, newWindow int64
	draining          bool
}

func newConn(s *Server, raw net.Conn) *conn {
	c := &conn{
		server: s, raw: raw, streams: map[uint32]*stream{}, left: requestWindow, fewerAbandoned: make(chan struct{}, 1),
		window: defaultWindow, newWindow: defaultWindow, pings: pingRule{shortest: s.config.MinPing},
	}
	from := &peer.Peer{Addr: raw.RemoteAddr(), LocalAddr: raw.LocalAddr()}
	if state := tlsState(raw); state != nil {
		from.AuthInfo = credentials.TLSInfo{State: *state, CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}}
	}
	c.ctx, c.cancel = context.WithCancel(s.config.Intake.Connect(peer.NewContext(s.base, from)))
	c.output.room.L, c.sender = &c.mu, intake.SenderOf(c.ctx)
	c.reader = bufio.NewReaderSize(raw, readBuffer)
	c.framer = http2.NewFramer(io.Discard, c.reader)
	c.framer.SetReuseFrames()
	c.framer.SetMaxReadFrameSize(frameSize)
	c.fields = newFieldReader(c.ctx, &s.config)
	return c
}

// serve reads until the connection ends. Handlers of canceled requests may still run then.
func (c *conn) serve() {
	stopPings := c.keepAlive()
	err := c.greet()
	for err == nil {
		err = c.next()
	}
	stopPings()
	c.shut(err)
}

// shut ends the connection, with the reason for the client if it has broken the protocol.
func (c *conn) shut(reason error) {
	code := http2.ErrCode(math.MaxUint32)
	if broken := http2.ConnectionError(0); errors.As(reason, &broken) {
		code = http2.ErrCode(broken)
	} else if errors.Is(reason, http2.ErrFrameTooLarge) {
		code = http2.ErrCodeFrameSize
	}
	c.mu.Lock()
	if code != math.MaxUint32 {
		c.output.goAway(c.opened, code)
		_ = c.raw.SetWriteDeadline(time.Now().Add(time.Second))
		c.flush()
		for c.output.writing {
			c.output.room.Wait() // for another goroutine that writes
		}
	}
	c.output.fail(net.ErrClosed)
	for _, s := range c.streams {
		s.end(context.Canceled)
	}
	c.mu.Unlock()
	c.cancel()
	_ = c.raw.Close()
}

func (c *conn) greet() error {
	preface := make([]byte, len(http2.ClientPreface))
	if _, err := io.ReadFull(c.reader, preface); err != nil {
		return err
	}
	if string(preface) != http2.ClientPreface {
		return http2.ConnectionError(http2.ErrCodeProtocol)
	}
	settings := []http2.Setting{
		{ID: http2.SettingInitialWindowSize, Val: intake.Window},
		{ID: http2.SettingMaxHeaderListSize, Val: uint32(c.server.config.MaxHeader)},
	}
	if c.server.config.MaxStreams != math.MaxUint32 {
		settings = append(settings, http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: c.server.config.MaxStreams})
	}
	c.mu.Lock()
	c.output.settings(settings)
	c.output.windowUpdate(0, requestWindow-defaultWindow)
	c.flushLater()
	c.mu.Unlock()
	first, err := c.framer.ReadFrame()
	if err != nil {
		return err
	}
	settingsFrame, ok := first.(*http2.SettingsFrame)
	if !ok || settingsFrame.IsAck() {
		return http2.ConnectionError(http2.ErrCodeProtocol)
	}
	return c.applySettings(settingsFrame)
}

// next reads one frame. An error ends the connection.
func (c *conn) next() error {
	if err := c.awaitRoom(); err != nil {
		return err
	}
	frame, err := c.framer.ReadFrame()
	c.frames.Add(1)
	if err == nil {
		err = c.handle(frame)
	}
	if broken := (http2.StreamError{}); errors.As(err, &broken) {
		c.reset(broken.StreamID, broken.Code)
		return nil
	}
	return err
}

func (c *conn) handle(frame http2.Frame) error {
	switch f := frame.(type) {
	case *http2.HeadersFrame:
		if f.HasPriority() && f.Priority.StreamDep == f.StreamID {
			return http2.ConnectionError(http2.ErrCodeProtocol)
		}
		return c.headers(f.StreamID, f.HeaderBlockFragment(), f.HeadersEnded(), f.StreamEnded())
	case *http2.DataFrame:
		return c.data(f)
	case *http2.WindowUpdateFrame:
		return c.windowUpdate(f)
	case *http2.SettingsFrame:
		if f.IsAck() {
			return nil
		}
		return c.applySettings(f)
	case *http2.PingFrame:
		return c.ping(f)
	case *http2.RSTStreamFrame:
		return c.canceled(f.StreamID)
	case *http2.PriorityFrame:
		if f.StreamDep == f.StreamID {
			return http2.StreamError{StreamID: f.StreamID, Code: http2.ErrCodeProtocol}
		}
	case *http2.PushPromiseFrame:
		return http2.ConnectionError(http2.ErrCodeProtocol)
	}
	return nil
}

// headers handles the fields of a request or of its end, with all their continuations.
func (c *conn) headers(id uint32, fragment []byte, complete, ended bool) error {
	if !complete {
		block := append(c.block[:0], fragment...)
		for !complete {
			frame, err := c.framer.ReadFrame() // which accepts nothing else here
			if err != nil {
				return err
			}
			next := frame.(*http2.ContinuationFrame)
			block, complete = append(block, next.HeaderBlockFragment()...), next.HeadersEnded()
			if len(block) > c.server.config.MaxHeader {
				return http2.ConnectionError(http2.ErrCodeEnhanceYourCalm)
			}
		}
		fragment, c.block = block, block
	}
	if err := c.fields.read(fragment); err != nil {
		return err
	}
	if id <= c.opened {
		return c.trailer(id, ended)
	}
	if id%2 == 0 {
		return http2.ConnectionError(http2.ErrCodeProtocol)
	}
	c.mu.Lock()
	c.opened = id
	err := c.awaitAbandoned()
	c.mu.Unlock()
	if err != nil {
		return err
	}
	return c.open(id, ended)
}

// find returns an open stream. late is true if the server may have reset the stream, so that frames
// that were on their way must be ignored: a second reset makes nginx discard the response. The lock
// is held.
func (c *conn) find(id uint32) (s *stream, late bool) {
	s = c.streams[id]
	return s, s == nil && id <= c.output.highestReset
}

// trailer handles the fields after the body of a request.
func (c *conn) trailer(id uint32, ended bool) error {
	c.mu.Lock()
	s, late := c.find(id)
	c.mu.Unlock()
	switch {
	case late:
		return nil
	case s == nil:
		return http2.ConnectionError(http2.ErrCodeStreamClosed)
	case s.complete:
		return http2.StreamError{StreamID: id, Code: http2.ErrCodeStreamClosed}
	case !ended || !validTrailer(c.fields.fields):
		return http2.StreamError{StreamID: id, Code: http2.ErrCodeProtocol}
	}
	return c.completed(s)
}

// open begins a request.
func (c *conn) open(id uint32, ended bool) error {
	if c.fields.tooLarge() {
		return http2.StreamError{StreamID: id, Code: http2.ErrCodeEnhanceYourCalm}
	}
	h, timeout, ok := c.fields.head()
	if !ok {
		return http2.StreamError{StreamID: id, Code: http2.ErrCodeProtocol}
	}
	s := &stream{call: call{values: h.ctx}, conn: c, id: id, head: h}
	if timeout > 0 {
		s.deadline = time.Now().Add(timeout)
	}
	s.left.Store(intake.Window)
	s.request.Begin(c.sender, s)
	c.mu.Lock()
	if c.draining || uint64(len(c.streams)) >= uint64(c.server.config.MaxStreams) {
		c.mu.Unlock()
		return http2.StreamError{StreamID: id, Code: http2.ErrCodeRefusedStream}
	}
	s.window = c.newWindow
	c.streams[id] = s
	c.mu.Unlock()
	switch {
	case h.stream != nil:
		s.withBody(s.handleStream)
	case h.method == nil:
		s.withBody(s.passOn)
	}
	if ended {
		return c.completed(s)
	}
	return nil
}

// data handles a part of a request's body.
func (c *conn) data(f *http2.DataFrame) error {
	size := int(f.Length) // with the padding
	if f.StreamID > c.opened {
		return http2.ConnectionError(http2.ErrCodeProtocol)
	}
	c.mu.Lock()
	s, late := c.find(f.StreamID)
	c.left -= size
	exceeded := c.left < 0
	c.credit()
	c.mu.Unlock()
	if exceeded {
		return http2.ConnectionError(http2.ErrCodeFlowControl)
	}
	if late {
		return nil
	}
	if s == nil || s.complete {
		return http2.StreamError{StreamID: f.StreamID, Code: http2.ErrCodeStreamClosed}
	}
	if err := s.receive(f.Data(), size); err != nil {
		return err
	}
	if f.StreamEnded() {
		return c.completed(s)
	}
	return nil
}

// completed handles the end of a request's body.
func (c *conn) completed(s *stream) error {
	if s.head.length >= 0 && s.head.length != s.received {
		return http2.StreamError{StreamID: s.id, Code: http2.ErrCodeProtocol}
	}
	c.mu.Lock()
	s.complete = true
	c.mu.Unlock()
	if s.body != nil {
		s.body.finish(io.EOF)
		return nil
	}
	if !s.message.complete() {
		s.withBody(s.passOn)
		s.body.finish(io.EOF)
		return nil
	}
	s.request.Arrived()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.ended {
		s.handled = true
		c.running++
		c.server.workers.run(s)
	}
	return nil
}

// credit lets the client send more. The lock is held.
func (c *conn) credit() {
	if c.left >= 0 && c.left < requestWindow/2 {
		c.output.windowUpdate(0, uint32(requestWindow-c.left))
		c.left = requestWindow
		c.flushLater()
	}
}

func (c *conn) applySettings(f *http2.SettingsFrame) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := f.ForeachSetting(func(setting http2.Setting) error {
		if err := setting.Valid(); err != nil {
			return err
		}
		switch setting.ID {
		case http2.SettingHeaderTableSize:
			c.output.encoder.limitTable(setting.Val)
		case http2.SettingInitialWindowSize:
			added := int64(setting.Val) - c.newWindow
			c.newWindow += added
			for _, s := range c.streams {
				if s.window += added; s.window > math.MaxInt32 {
					return http2.ConnectionError(http2.ErrCodeFlowControl)
				}
				c.resume(s)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	c.output.settingsAck()
	c.flushLater()
	return nil
}

func (c *conn) windowUpdate(f *http2.WindowUpdateFrame) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.StreamID == 0 {
		if c.window += int64(f.Increment); c.window > math.MaxInt32 {
			return http2.ConnectionError(http2.ErrCodeFlowControl)
		}
		c.flushLater()
		return nil
	}
	if f.StreamID > c.opened {
		return http2.ConnectionError(http2.ErrCodeProtocol)
	}
	s := c.streams[f.StreamID]
	if s == nil {
		return nil
	}
	if s.window += int64(f.Increment); s.window > math.MaxInt32 {
		return http2.StreamError{StreamID: s.id, Code: http2.ErrCodeFlowControl}
	}
	c.resume(s)
	c.flushLater()
	return nil
}

// drain refuses new requests, and ends the connection when it has none.
func (c *conn) drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining {
		return
	}
	c.draining = true
	c.output.goAway(c.opened, http2.ErrCodeNo)
	c.flushLater()
	c.closeIfDone()
}

// closeIfDone closes a draining connection when its last request has ended. The lock is held.
func (c *conn) closeIfDone() {
	if c.draining && len(c.streams) == 0 && !c.output.pending() {
		_ = c.raw.Close()
	}
}
