package peerport

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"
)

// alteredConn changes each write that has data.
type alteredConn struct {
	net.Conn
	alter func([]byte) []byte
}

func (c alteredConn) Write(p []byte) (int, error) {
	if len(p) > frameHeader {
		p = c.alter(p)
	}
	return c.Conn.Write(p)
}

func framed(t *testing.T, conn net.Conn, silence time.Duration) *framedConn {
	c := newFramedConn(conn, silence, pingInterval)
	limit := time.AfterFunc(patience, func() { _ = c.Close() })
	t.Cleanup(func() { limit.Stop(); _ = c.Close() })
	return c
}

// The reader gets no wrong byte, and does not wait for lost ones.
func TestLostDataEndsTheConnection(t *testing.T) {
	t.Parallel()
	sent := []byte(rand.Text())
	sent = bytes.Repeat(sent, 3*maxFrame/len(sent))
	for name, test := range map[string]struct {
		alter   func([]byte) []byte
		silence time.Duration
		want    error
	}{
		"nothing":            {func(p []byte) []byte { return p }, time.Hour, nil},
		"everything":         {func([]byte) []byte { return nil }, time.Hour, errDamaged},
		"a frame":            {func(p []byte) []byte { return p[maxFrame:] }, time.Hour, errDamaged},
		"a header":           {func(p []byte) []byte { return p[frameHeader:] }, time.Hour, errDamaged},
		"a byte":             {func(p []byte) []byte { return slices.Delete(p, maxFrame+99, maxFrame+100) }, time.Hour, errDamaged},
		"the end of a frame": {func(p []byte) []byte { return p[:99] }, time.Second, errSilent},
	} {
		near, far := net.Pipe()
		go framed(t, alteredConn{near, test.alter}, time.Hour).Write(sent)
		got := make([]byte, len(sent))
		n, err := io.ReadFull(framed(t, far, test.silence), got)
		if !errors.Is(err, test.want) || !bytes.HasPrefix(sent, got[:n]) {
			t.Errorf("%s is lost: %d bytes and %v, want correct bytes and %v", name, n, err, test.want)
		}
	}
}

func TestWriteToAFrozenMemberEnds(t *testing.T) {
	t.Parallel()
	near, _ := net.Pipe()
	if _, err := framed(t, near, time.Second).Write([]byte("snapshot")); !errors.Is(err, errSilent) {
		t.Errorf("%v, want errSilent", err)
	}
}

// A member that waits for its disk neither reads nor writes. Only the deadline limits that.
func TestBusyMemberIsNotSilent(t *testing.T) {
	t.Parallel()
	near, far := net.Pipe()
	const silence = 2 * time.Second
	framed(t, far, silence)
	conn := framed(t, near, silence)
	_ = conn.SetDeadline(time.Now().Add(silence + 2*pingInterval))
	if _, err := conn.Write([]byte("request")); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%v, want the deadline", err)
	}
}

func TestConnectionWithoutFramesIsRefused(t *testing.T) {
	server, _ := open(t, Config{Cluster: 7, Member: 1})
	_, err := dial(t.Context(), Config{Cluster: 7, Member: 2}, server.Addr().String(), opening{protocol: Raft, to: 1})
	if !errors.Is(err, ErrRefused) {
		t.Errorf("raft without frames: %v", err)
	}
}
