package transport

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/base/progress"
	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/transferpb"
)

// arrivalCheck is how often a snapshot that is being received is checked.
const arrivalCheck = 50 * time.Millisecond

var (
	errLaterTerm = errors.New("a later term has begun")
	errNoData    = errors.New("the leader has stopped sending")
	errStopping  = errors.New("raft is stopping")
)

// arrival is a snapshot that is being received. raft reads it in its main loop, and can neither
// vote nor stop meanwhile.
type arrival struct {
	source   io.Reader
	term     uint64
	left     atomic.Int64 // bytes; 0 once raft has answered
	waiting  atomic.Bool  // for the network, not for the disk
	outdated atomic.Bool
}

func (a *arrival) Read(p []byte) (int, error) {
	a.waiting.Store(true)
	defer a.waiting.Store(false)
	n, err := a.source.Read(p)
	a.left.Add(-int64(n))
	return n, err
}

// trackSnapshots sees each message of another member, and returns the message for raft. term is
// that of this member.
func (t *Transport) trackSnapshots(rpc raft.RPC, term uint64) raft.RPC {
	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		term = max(term, request.Term)
	case *raft.RequestVoteRequest:
		term = max(term, request.Term)
	case *raft.InstallSnapshotRequest:
		a := &arrival{source: rpc.Reader, term: request.Term}
		a.left.Store(request.Size)
		t.arrivals = append(t.arrivals, a)
		answers := make(chan raft.RPCResponse, 1)
		go t.superviseArrival(a, request, answers, rpc.RespChan)
		rpc.Reader, rpc.RespChan = a, answers
	}
	t.arrivals = slices.DeleteFunc(t.arrivals, func(a *arrival) bool {
		a.outdated.Store(a.term < term)
		return a.term < term || a.left.Load() == 0
	})
	return rpc
}

// ReceivesSnapshot reports whether a snapshot arrives, or is being installed.
func (t *Transport) ReceivesSnapshot() bool { return t.receiving.Load() > 0 }

// superviseArrival interrupts a transfer that holds raft up, and reports raft's answer.
func (t *Transport) superviseArrival(
	a *arrival, request *raft.InstallSnapshotRequest, answers <-chan raft.RPCResponse, sender chan<- raft.RPCResponse,
) {
	defer a.left.Store(0)
	member, _ := raftconfig.MemberID(raft.ServerID(request.ID)) // raft always sends it
	from := metrics.ID(member)
	attempt := transferpb.AttemptOf(request)
	size := attempt.GetOffset() + request.Size
	began := time.Now().Add(-time.Duration(attempt.GetElapsedNanoseconds()))
	log := t.Events.With("from", from, "index", request.LastLogIndex, "bytes", size)
	log.Info("receiving a snapshot", "offset", attempt.GetOffset())
	receiving := t.Metrics.Peers.SnapshotsBeingReceived.WithLabelValues(from)
	receiving.Inc()
	defer receiving.Dec()
	t.receiving.Add(1)
	defer t.receiving.Add(-1)
	meter := progress.New(t.Events.With("from", from), "receiving a snapshot", size)
	meter.Add(attempt.GetOffset())
	ticker := time.NewTicker(arrivalCheck)
	defer ticker.Stop()
	var interrupted error
	var idle time.Duration
	for before := request.Size; ; {
		select {
		case answer := <-answers:
			if response, ok := answer.Response.(*raft.InstallSnapshotResponse); ok && response.Success {
				t.Metrics.Peers.SnapshotsReceived.WithLabelValues(from).Inc()
				t.Metrics.Peers.SnapshotReceiveSeconds.WithLabelValues(from).Observe(time.Since(began).Seconds())
				log.Info("received a snapshot", "took", time.Since(began))
			} else {
				t.Metrics.Peers.SnapshotReceiveFailed.WithLabelValues(from).Inc()
				log.Warn("a snapshot was not installed; the leader will resume it or send another one",
					"error", cmp.Or(interrupted, answer.Error, errLaterTerm))
			}
			sender <- answer
			return
		case <-t.closed:
			return
		case <-ticker.C:
		}
		left := a.left.Load()
		meter.Add(before - left)
		if idle += arrivalCheck; left != before || !a.waiting.Load() {
			idle, before = 0, left
		}
		if interrupted = t.reasonToInterrupt(a, idle); interrupted != nil {
			ticker.Stop()
			t.Port.Expel(member) // raft does not tell which connection it reads
		}
	}
}

func (t *Transport) reasonToInterrupt(a *arrival, idle time.Duration) error {
	switch {
	case a.left.Load() == 0:
		return nil
	case a.outdated.Load():
		return errLaterTerm
	case t.isOff():
		return errStopping
	case idle > max(requestTimeout, t.Election):
		return errNoData
	}
	return nil
}
