package transport

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/transferpb"
)

var errRejected = errors.New("the member has rejected the snapshot")

// transfer is a snapshot that is being sent, in one attempt or several.
type transfer struct {
	*Transport
	member uint64
	server raft.Server
	whole  *raft.InstallSnapshotRequest
	data   io.Reader
	id     string
	began  time.Time
	log    *slog.Logger

	offset  int64 // of the latest attempt
	started bool  // an attempt has had a connection
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	if t.Stalled() {
		return errStalled
	}
	member, err := raftconfig.MemberID(id)
	if err != nil {
		return err
	}
	s := &transfer{
		Transport: t, member: member, server: raft.Server{ID: id, Address: target}, whole: args, data: data,
		id: rand.Text(), began: time.Now(), log: t.Events.With("to", metrics.ID(member), "index", args.LastLogIndex, "bytes", args.Size),
	}
	end := t.catchUps.begin()
	if err = s.attempt(resp); err != nil {
		err = s.resume(resp, err)
	}
	sent := err == nil && resp.Success
	if end(sent); sent {
		s.log.Info("sent a snapshot", "took", time.Since(s.began))
	}
	if err == nil {
		return nil
	}
	// raft would pause longer after each failure, so it gets the error when the member is back.
	// The checkpoint must not hold disk space until then.
	if checkpoint, ok := data.(io.Closer); ok {
		_ = checkpoint.Close()
	}
	for t.awaitResend(args.Term, id, target) {
		if _, err := s.probe(); err == nil {
			break
		}
	}
	return err
}

// attempt sends the data from the offset on.
func (s *transfer) attempt(resp *raft.InstallSnapshotResponse) error {
	request, err := (&transferpb.Attempt{Id: s.id, Offset: s.offset, ElapsedNanoseconds: int64(time.Since(s.began))}).Request(*s.whole)
	if err != nil {
		return err
	}
	s.CloseStreams() // on a new connection the members compare their histories first
	s.log.Info("sending a snapshot", "offset", s.offset)
	done := s.Metrics.Peers.SendingSnapshot(s.member, s.began)
	*resp = raft.InstallSnapshotResponse{}
	err = s.NetworkTransport.InstallSnapshot(s.server.ID, raftconfig.Route(s.server.ID, s.server.Address), request, resp, s)
	if err == nil && resp.Success {
		done(nil)
	} else {
		done(cmp.Or(err, errRejected))
	}
	return err
}

// Read implements io.Reader for raft's transport, which calls it once it has a connection.
func (s *transfer) Read(p []byte) (int, error) {
	s.started = true
	return s.data.Read(p)
}

// probe asks the member's raft for the last entry of the snapshot. Unlike a heartbeat, that gets no answer from a member
// whose disk hangs, or which still reads or installs a snapshot.
func (s *transfer) probe() (*raft.AppendEntriesResponse, error) {
	request := &raft.AppendEntriesRequest{
		RPCHeader: s.whole.RPCHeader, Term: s.whole.Term, PrevLogEntry: s.whole.LastLogIndex, PrevLogTerm: s.whole.LastLogTerm,
	}
	answer := &raft.AppendEntriesResponse{}
	return answer, s.AppendOnce(s.server.ID, s.server.Address, request, answer)
}
