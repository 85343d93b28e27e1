package rpcserver_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"muster/kvserver/internal/network/rpcserver"
	"muster/kvserver/test/support/tier"
)

// rawClient sends single frames.
type rawClient struct {
	*testing.T
	net.Conn
	*http2.Framer
	encoder *hpack.Encoder
	block   bytes.Buffer
	next    uint32
}

func (s *server) raw(t *testing.T) *rawClient {
	t.Helper()
	conn, err := net.Dial("tcp", s.address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	c := &rawClient{T: t, Conn: conn, Framer: http2.NewFramer(conn, conn), next: 1}
	c.encoder = hpack.NewEncoder(&c.block)
	c.must(conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = conn.Write([]byte(http2.ClientPreface))
	c.must(err)
	c.must(c.WriteSettings())
	return c
}

func (c *rawClient) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// put sends a request of KV/Put with a short key.
func (c *rawClient) put(key string) error {
	return c.send(append([]byte{0xa, byte(len(key))}, key...)) // field 1
}

// putLarge sends a request that only a method can handle that does not decode it.
func (c *rawClient) putLarge(size int) error { return c.send(make([]byte, size)) }

// open begins a request of KV/Put.
func (c *rawClient) open() (uint32, error) {
	c.block.Reset()
	for _, field := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":path", "/etcdserverpb.KV/Put"}, {":authority", "a"}, {"content-type", "application/grpc"}, {"te", "trailers"}} {
		if err := c.encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}); err != nil {
			return 0, err
		}
	}
	id := c.next
	c.next += 2
	return id, c.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: c.block.Bytes(), EndHeaders: true})
}

func (c *rawClient) send(message []byte) error {
	id, err := c.open()
	if err != nil {
		return err
	}
	body := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
	const frame = 16 << 10
	for len(body) > frame {
		if err := c.WriteData(id, false, body[:frame]); err != nil {
			return err
		}
		body = body[frame:]
	}
	return c.WriteData(id, true, body)
}

// A client that opens and cancels requests all the time is disconnected before too many of them run.
func TestRapidResets(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	const allowed = 1100
	release := make(chan struct{})
	var running atomic.Int32
	s := start(t, func(config *rpcserver.Config) {
		config.Methods["/etcdserverpb.KV/Put"] = func(context.Context, func(any) error) (any, error) {
			running.Add(1)
			<-release
			return &pb.PutResponse{}, nil
		}
	})
	defer close(release)
	c := s.raw(t)
	go func() {
		for range 10 * allowed {
			if c.put("k") != nil || c.WriteRSTStream(c.next-2, http2.ErrCodeCancel) != nil {
				return // the server has disconnected
			}
		}
	}()
	for {
		frame, err := c.ReadFrame()
		c.must(err)
		if end, ok := frame.(*http2.GoAwayFrame); ok {
			if end.ErrCode != http2.ErrCodeEnhanceYourCalm {
				t.Errorf("disconnected with %v", end.ErrCode)
			}
			break
		}
	}
	if got := running.Load(); got > allowed {
		t.Errorf("%d canceled requests run", got)
	}
}

// The server reads nothing more from a client that does not read the answers to its pings.
func TestPingsWithoutReading(t *testing.T) {
	t.Parallel()
	const most = 64 << 20
	c := start(t, nil).raw(t)
	c.must(c.SetWriteDeadline(time.Now().Add(3 * time.Second)))
	var pings bytes.Buffer
	framer := http2.NewFramer(&pings, nil)
	for range 1000 {
		c.must(framer.WritePing(false, [8]byte{}))
	}
	sent := 0
	for sent < most {
		n, err := c.Write(pings.Bytes())
		sent += n
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		c.must(err)
	}
	t.Errorf("the server has read %d bytes of pings", sent)
}

// Methods learn that a client does not take its responses, until it does.
func TestResponsesThatNobodyTakes(t *testing.T) {
	const size, most = 1 << 20, 100
	congested := make(chan bool, 1)
	s := start(t, func(config *rpcserver.Config) {
		config.Methods["/etcdserverpb.KV/Put"] = func(ctx context.Context, _ func(any) error) (any, error) {
			congested <- rpcserver.Congested(ctx)
			return &pb.PutResponse{PrevKv: kv("k", string(make([]byte, size)))}, nil
		}
	})
	c := s.raw(t)
	taken, requests := 0, 0
	awaitHeaders := func() {
		for {
			frame, err := c.ReadFrame()
			c.must(err)
			switch f := frame.(type) {
			case *http2.DataFrame:
				taken += len(f.Data())
			case *http2.HeadersFrame:
				return
			}
		}
	}
	for full := false; !full; full = <-congested {
		if requests++; requests > most {
			t.Fatalf("the connection is not congested by %d unread responses", most)
		}
		c.must(c.put("k"))
		awaitHeaders()
	}
	c.must(c.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30}))
	c.must(c.WriteWindowUpdate(0, 1<<30))
	for range requests {
		awaitHeaders()
	}
	if taken < requests*size {
		t.Errorf("%d requests have %d bytes of responses", requests, taken)
	}
	if c.must(c.put("k")); <-congested {
		t.Error("the connection is congested after the client has read everything")
	}
}

// The client may send more while its requests wait for their methods, also if it has canceled some.
func TestWindowAfterRequestsThatWait(t *testing.T) {
	const running = 33
	gate := make(chan struct{})
	s := start(t, func(config *rpcserver.Config) {
		config.Methods["/etcdserverpb.KV/Put"] = func(context.Context, func(any) error) (any, error) {
			<-gate
			return &pb.PutResponse{}, nil
		}
	})
	c := s.raw(t)
	for range running + 1 {
		c.must(c.put("k"))
	}
	c.must(c.putLarge(600 << 10))
	for id := uint32(1); id < 2*running; id += 2 {
		c.must(c.WriteRSTStream(id, http2.ErrCodeCancel))
	}
	defer close(gate)
	for updates := 0; updates < 2; { // the first one is part of the greeting
		frame, err := c.ReadFrame()
		c.must(err)
		if f, ok := frame.(*http2.WindowUpdateFrame); ok && f.StreamID == 0 {
			updates++
		}
	}
}

// A client cancels the requests whose responses it does not take. Its last request is handled then.
func TestCanceledResponsesMakeRoom(t *testing.T) {
	s := start(t, func(config *rpcserver.Config) {
		config.Methods["/etcdserverpb.KV/Put"] = func(context.Context, func(any) error) (any, error) {
			return &pb.PutResponse{PrevKv: kv("k", string(make([]byte, 1<<20)))}, nil
		}
	})
	c := s.raw(t)
	for range 200 {
		c.must(c.put("k"))
	}
	last, taken := c.next-2, 0
	c.must(c.SetDeadline(time.Now().Add(20 * time.Second)))
	for {
		frame, err := c.ReadFrame()
		c.must(err)
		switch f := frame.(type) {
		case *http2.DataFrame:
			if taken += len(f.Data()); taken != 1<<16-1 {
				continue
			}
			for id := uint32(1); id < last; id += 2 {
				c.must(c.WriteRSTStream(id, http2.ErrCodeCancel))
			}
			c.must(c.WriteWindowUpdate(last, 1<<30))
			c.must(c.WriteWindowUpdate(0, 1<<30))
		case *http2.HeadersFrame:
			if f.StreamID == last && f.StreamEnded() {
				return
			}
		}
	}
}

// grpc-go sizes its window by the bytes that arrive before the answer to this ping.
func TestWindowProbeIsAnsweredLate(t *testing.T) {
	t.Parallel()
	probe := [8]byte{2, 4, 16, 16, 9, 14, 7, 7}
	c := start(t, func(*rpcserver.Config) {}).raw(t)
	for range 2 {
		earliest := time.Now().Add(100 * time.Millisecond) // a slow machine cannot break a lower limit
		c.must(c.WritePing(false, probe))
		for answered := false; !answered; {
			frame, err := c.ReadFrame()
			c.must(err)
			ping, ok := frame.(*http2.PingFrame)
			answered = ok && ping.IsAck() && ping.Data == probe
		}
		if time.Now().Before(earliest) {
			t.Error("the answer was not delayed")
		}
	}
}
