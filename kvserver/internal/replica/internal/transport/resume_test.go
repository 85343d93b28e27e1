package transport

import (
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"muster/kvserver/internal/replica/internal/transferpb"
	"muster/kvserver/test/support/wait"
)

const snapshotData = "0123456789"

type testCheckpoint struct {
	*strings.Reader
	closed atomic.Bool
}

func (c *testCheckpoint) ResumeAt(offset int64) error {
	_, err := c.Seek(offset, io.SeekStart)
	return err
}

func (c *testCheckpoint) Close() error {
	c.closed.Store(true)
	return nil
}

// flakyTransfer has a receiver that gets only some bytes in each attempt.
type flakyTransfer struct {
	sender, receiver *Transport
	target           raft.ServerAddress
	checkpoint       testCheckpoint
	resumption       Resumption
	away, deposed    atomic.Bool

	mu         sync.Mutex
	perAttempt int
	most       int // bytes of all attempts
	losesReply bool
	term       uint64
	id, got    string
	attempts   atomic.Int32
}

func newFlakyTransfer(t *testing.T) *flakyTransfer {
	f := &flakyTransfer{sender: openTransport(t, 2), perAttempt: 4, most: len(snapshotData), term: 1}
	f.checkpoint.Reader = strings.NewReader(snapshotData)
	f.receiver, f.target = answering(t, f.answer)
	f.sender.Current = func(uint64, raft.ServerID, raft.ServerAddress) bool { return !f.deposed.Load() }
	f.resumption = Resumption{Patience: time.Hour, HasRoom: func() bool { return true }, Received: f.received}
	return f
}

func (f *flakyTransfer) received(_ raft.Server, transfer string) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if transfer != f.id {
		return 0, nil
	}
	return int64(len(f.got)), nil
}

func (f *flakyTransfer) answer(rpc raft.RPC) (any, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	request, ok := rpc.Command.(*raft.InstallSnapshotRequest)
	if !ok && f.away.Load() {
		return nil, errors.New("away")
	}
	if !ok {
		return &raft.AppendEntriesResponse{Term: f.term, Success: f.got == snapshotData}, nil
	}
	data, err := io.ReadAll(rpc.Reader)
	attempt := transferpb.AttemptOf(request)
	f.id, f.got = attempt.GetId(), f.got[:attempt.GetOffset()]+string(data[:min(len(data), f.perAttempt)])
	f.got = f.got[:min(len(f.got), f.most)]
	f.attempts.Add(1)
	if f.got != snapshotData || f.losesReply {
		return nil, errors.Join(err, io.ErrUnexpectedEOF)
	}
	return &raft.InstallSnapshotResponse{Term: f.term, Success: true}, nil
}

func (f *flakyTransfer) send() error {
	f.sender.ResumeSnapshots(f.resumption)
	request := &raft.InstallSnapshotRequest{RPCHeader: raft.RPCHeader{ID: []byte("2")}, Term: 1, LastLogIndex: 9, Size: f.checkpoint.Size()}
	var response raft.InstallSnapshotResponse
	if err := f.sender.InstallSnapshot("1", f.target, request, &response, &f.checkpoint); err != nil || response.Success {
		return err
	}
	return errRejected
}

func expectMetric(t *testing.T, name string, metric prometheus.Collector, want float64) {
	t.Helper()
	wait.Eventually(t, "the right number of "+name, func() bool { return testutil.ToFloat64(metric) == want })
}

func TestSnapshotIsResumed(t *testing.T) {
	t.Parallel()
	f := newFlakyTransfer(t)
	f.resumption.Received = func(server raft.Server, transfer string) (int64, error) {
		if !f.sender.MemberCatchesUp() {
			t.Error("the log is not kept between two attempts")
		}
		expectMetric(t, "snapshots in flight", f.sender.Metrics.Peers.SnapshotsBeingSent, 0)
		return f.received(server, transfer)
	}
	if err := f.send(); err != nil || f.attempts.Load() != 3 {
		t.Fatalf("%v after %d attempts, want a success after 3", err, f.attempts.Load())
	}
	sent, received := &f.sender.Metrics.Peers, &f.receiver.Metrics.Peers
	expectMetric(t, "failures of the sender", sent.SnapshotsFailed, 2)
	expectMetric(t, "sent snapshots", sent.SnapshotsSent, 1)
	expectMetric(t, "failures of the receiver", received.SnapshotReceiveFailed, 2)
	expectMetric(t, "received snapshots", received.SnapshotsReceived, 1)
	expectMetric(t, "arriving snapshots", received.SnapshotsBeingReceived, 0)
}

func TestInstalledSnapshotIsNotSentAgain(t *testing.T) {
	t.Parallel()
	f := newFlakyTransfer(t)
	f.mu.Lock()
	f.perAttempt, f.losesReply = len(snapshotData), true
	f.mu.Unlock()
	if err := f.send(); err != nil || f.attempts.Load() != 1 {
		t.Fatalf("%v after %d attempts, want a success after 1", err, f.attempts.Load())
	}
	expectMetric(t, "sent snapshots", f.sender.Metrics.Peers.SnapshotsSent, 1)
}

func TestCheckpointIsGivenUp(t *testing.T) {
	t.Parallel()
	has := func(bytes int64, err error) func(raft.Server, string) (int64, error) {
		return func(raft.Server, string) (int64, error) { return bytes, err }
	}
	for name, test := range map[string]struct {
		away    bool
		prepare func(*flakyTransfer)
		want    error
	}{
		"the member stays away": {true, func(f *flakyTransfer) { f.resumption.Patience = resendInterval }, errAway},
		"the disk fills up":     {true, func(f *flakyTransfer) { f.resumption.HasRoom = func() bool { return false } }, errNoRoom},
		"the log was cut": {true, func(f *flakyTransfer) {
			f.sender.Committed, f.sender.Entry = func() uint64 { return 99 }, func(uint64, *raft.Log) error { return raft.ErrLogNotFound }
		}, errLogCut},
		"only its raft answers": {false, func(f *flakyTransfer) {
			f.resumption.Patience, f.resumption.Received = resendInterval, has(0, io.EOF)
		}, errAway},
		"the leader is deposed":    {false, func(f *flakyTransfer) { f.deposed.Store(true) }, errOutdated},
		"the member's term is new": {false, func(f *flakyTransfer) { f.term = 2 }, errOutdated},
		"the member kept nothing":  {false, func(f *flakyTransfer) { f.resumption.Received = has(0, nil) }, errNothingKept},
		"it claims all bytes":      {false, func(f *flakyTransfer) { f.resumption.Received = has(f.checkpoint.Size(), nil) }, errNothingKept},
		"no attempt gets further":  {false, func(f *flakyTransfer) { f.most = 4 }, errNoProgress},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFlakyTransfer(t)
			f.away.Store(test.away)
			f.mu.Lock()
			test.prepare(f)
			f.mu.Unlock()
			var err error
			returned := wait.Background(func() { err = f.send() })
			wait.Eventually(t, "the removal of the checkpoint", f.checkpoint.closed.Load)
			if f.sender.MemberCatchesUp() {
				t.Error("the log is still kept")
			}
			f.away.Store(false)
			if wait.Closed(t, "the error for raft", returned); !errors.Is(err, test.want) {
				t.Errorf("raft gets %v, want %v", err, test.want)
			}
		})
	}
}

func TestNothingIsKeptForAMemberThatWasNeverReached(t *testing.T) {
	t.Parallel()
	f := newFlakyTransfer(t)
	if err := errors.Join(f.receiver.Shut(), f.receiver.Port.Close()); err != nil {
		t.Fatal(err)
	}
	returned := wait.Background(func() { _ = f.send() })
	wait.Eventually(t, "the removal of the checkpoint", f.checkpoint.closed.Load)
	f.deposed.Store(true)
	wait.Closed(t, "the error for raft", returned)
}
