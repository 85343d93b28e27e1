package transport

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/test/support/wait"
)

// A member that stops waits for nobody who accepts connections and says nothing.
func TestCloseAllEndsUnansweredRequests(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	accepted := make(chan struct{}, 1)
	go func() {
		conn, err := silent.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		accepted <- struct{}{}
		<-t.Context().Done()
	}()
	busy, sender := openTransport(t, 1), openTransport(t, 2)
	received := make(chan struct{}, 1)
	go func() { <-busy.Consumer(); received <- struct{}{} }()

	for address, reached := range map[string]chan struct{}{silent.Addr().String(): accepted, string(busy.NetworkTransport.LocalAddr()): received} {
		sent := make(chan error, 1)
		send := func() {
			request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: 1}
			sent <- sender.AppendEntries(raftconfig.ServerID(1), raftconfig.Address{PeerURLs: []string{"http://" + address}}.Encode(), request, &raft.AppendEntriesResponse{})
		}
		go send()
		<-reached
		sender.CloseAll()
		select {
		case err := <-sent:
			if err == nil || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("it ended by itself: %v", err)
			}
		case <-time.After(wait.Patience):
			t.Error("it does not end")
		}
		go send()
		if err := <-sent; err == nil {
			t.Error("a connection was opened after CloseAll")
		}
		sender.Reopen()
	}
	// It can be used again.
	go func() {
		rpc := <-busy.Consumer()
		rpc.Respond(&raft.AppendEntriesResponse{}, nil)
	}()
	target := raftconfig.Address{PeerURLs: []string{"http://" + string(busy.NetworkTransport.LocalAddr())}}.Encode()
	wait.Eventually(t, "a call that works", func() bool {
		return sender.AppendEntries(raftconfig.ServerID(1), target, &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: 1}, &raft.AppendEntriesResponse{}) == nil
	})
}

// recordedConn notes the deadline at which each part is written.
type recordedConn struct {
	net.Conn
	read, write time.Time
	parts       []time.Time
}

func (c *recordedConn) SetReadDeadline(t time.Time) error  { c.read = t; return nil }
func (c *recordedConn) SetWriteDeadline(t time.Time) error { c.write = t; return nil }
func (c *recordedConn) Write(p []byte) (int, error) {
	c.parts = append(c.parts, c.write)
	return len(p), nil
}

// A large message has time as long as it moves, and a deadline is never brought
// forward: that of a snapshot is far away.
func TestDeadlinesMoveWithWhatIsSent(t *testing.T) {
	recorded := &recordedConn{}
	made := &outgoingConn{Conn: recorded, all: newOutgoing()}
	if err := made.SetDeadline(time.Now()); err != nil {
		t.Fatal(err)
	}
	before := time.Now()
	if n, err := made.Write(make([]byte, 10*writePart+1)); err != nil || n != 10*writePart+1 {
		t.Fatalf("%d bytes, %v", n, err)
	}
	if len(recorded.parts) != 11 || recorded.parts[0].Before(before.Add(requestTimeout)) || recorded.read.Before(recorded.parts[10]) {
		t.Errorf("%d parts, deadlines from %v on to %v", len(recorded.parts), recorded.parts[0].Sub(before), recorded.read.Sub(before))
	}
	far := time.Now().Add(time.Hour)
	if err := made.SetDeadline(far); err != nil {
		t.Fatal(err)
	}
	if _, err := made.Write([]byte{1}); err != nil || recorded.read != far || recorded.write != far {
		t.Errorf("an hour became %v and %v, %v", time.Until(recorded.read), time.Until(recorded.write), err)
	}
}
