package machine

import (
	"context"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/store/machine/auth"
	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/internal/store/v2tree"
	"muster/kvserver/report/lineage"
)

// Entry is one entry of the raft log.
type Entry struct {
	Index, Term uint64
	// Payload is a batch (EncodeBatch). An entry without one only moves the
	// applied index.
	Payload []byte
	// Configuration, when not nil, is a raft membership entry. The machine
	// stores the bytes with the index and does not look into them.
	Configuration []byte
	// Members, if any, are the members from this entry on, without the attributes that
	// they publish. Missing members are removed permanently.
	Members []Member
}

// Outcome is the result of one request.
type Outcome struct {
	// ID is that of the request's header.
	ID uint64
	// Index is that of the entry which held the request.
	Index uint64
	// Response is the response of etcd's API for this request. Its header has
	// the revision only. Nil when Err is set.
	Response proto.Message
	// V2 is the result of a request of version 2; Response and Err are nil then.
	V2 v2tree.Result
	// Err is one of the request errors of this package.
	Err error
}

// Apply applies entries, which must be in the order of the log, and returns the
// outcomes of the requests whose IDs are wanted, in order. A nil wanted wants
// none. Entries at or below the applied index were applied before and are
// skipped. Every entry is atomic; as a rule all of them together are.
//
// After an error the member must stop: it cannot apply what the others did.
func (m *Machine) Apply(entries []Entry, wanted func(id uint64) bool) ([]Outcome, error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	g, err := m.stores.acquire()
	if err != nil {
		return nil, err
	}
	defer g.release()

	current := m.state.Load()
	for len(entries) > 0 && entries[0].Index <= current.Index {
		entries = entries[1:]
	}
	if len(entries) == 0 {
		return nil, nil
	}
	outcomes, err := m.applyStep(g, entries, wanted, nil)
	if !errors.Is(err, mvcc.ErrTooLarge) {
		return outcomes, err
	}
	for _, e := range entries {
		applied, err := m.applyAlone(g, e, wanted)
		if err != nil {
			return nil, err
		}
		outcomes = append(outcomes, applied...)
	}
	return outcomes, nil
}

// applyAlone applies one entry and refuses the requests that do not fit into the
// step. Members group entries differently, so the result must not depend on the
// entries before.
func (m *Machine) applyAlone(g *generation, e Entry, wanted func(id uint64) bool) ([]Outcome, error) {
	refused := map[int]bool{}
	for {
		outcomes, err := m.applyStep(g, []Entry{e}, wanted, refused)
		var large *tooLarge
		if !errors.As(err, &large) {
			return outcomes, err
		}
		refused[large.request] = true
	}
}

// tooLarge identifies the request of an entry that did not fit into the step.
type tooLarge struct {
	request int
	error
}

func (t *tooLarge) Unwrap() error { return t.error }

// applyStep applies entries in one atomic step. After an error nothing was
// applied. The requests refused, by their place in an entry, are not carried out.
func (m *Machine) applyStep(g *generation, entries []Entry, wanted func(id uint64) bool, refused map[int]bool) ([]Outcome, error) {
	if m.running.Err() != nil {
		return nil, ErrClosed
	}
	s := newStep(g.store.NewWriter(), *m.state.Load(), wanted)
	s.ctx, s.refused, s.lists.Limit = m.running, refused, m.listsLimit
	m.observing.Lock()
	s.w.OnWritten(m.spaceObserver)
	recorded := m.observer != nil
	if recorded {
		m.record(s.w)
	}
	m.observing.Unlock()
	for _, e := range entries {
		if err := s.entry(e); errors.Is(err, context.Canceled) {
			return nil, errors.Join(ErrClosed, s.w.Abandon())
		} else if err != nil {
			return nil, errors.Join(fmt.Errorf("apply entry %d: %w", e.Index, err), s.w.Discard())
		}
		s.state.lineage.Tip.Revision = s.w.View().Head().Current
	}
	v2Changes, err := s.finishV2()
	if err == nil {
		err = errors.Join(keepPosition(g.store, s.w, s.state.Position), s.state.putLineage(s.w.Batch()))
	}
	if err != nil {
		return nil, errors.Join(err, s.w.Discard())
	}
	events := s.w.Events()
	m.observing.Lock()
	defer m.observing.Unlock()
	if err := g.store.Commit(s.w); err != nil {
		return nil, fmt.Errorf("apply entries %d to %d: %w", entries[0].Index, s.state.Index, err)
	}
	g.leases.apply(s.leases.changes) // before the applied index, for which linearizable reads wait
	before := m.state.Swap(&s.state)
	m.receipts.add(before.Index, s.state.Position, s.receipts)
	switch {
	case m.observer == nil:
	case recorded && !s.w.EventsDropped():
		m.observer.tell(events)
	default:
		m.observer(g.store.Head().Current, nil)
	}
	if m.tokenObserver != nil && len(s.tokens) > 0 {
		m.tokenObserver(s.tokens)
	}
	if m.leaseObserver != nil && len(s.leases.changes) > 0 {
		m.leaseObserver(s.leases.changes)
	}
	if m.v2Observer != nil && len(v2Changes) > 0 {
		m.v2Observer(v2Changes)
	}
	m.operations.Puts.Add(s.puts)
	m.operations.Deletes.Add(s.deletes)
	m.operations.Txns.Add(s.txns)
	m.clientCompactions.Add(s.clientCompactions)
	m.useNotice.send(g.store.InUse())
	return s.outcomes, nil
}

// step is one Apply under way.
type step struct {
	ctx      context.Context
	w        *mvcc.Writer
	state    state // a copy, published when the step is committed
	wanted   func(id uint64) bool
	refused  map[int]bool
	outcomes []Outcome
	receipts []receipt
	// partial reports that the response to the present request lacks a part, because no caller wants it.
	partial bool
	lists   budget.Lists // of that response
	leases  leaseWriter
	tokens  []TokenChange
	v2      *v2tree.Writer // nil until a request of version 2 comes
	counted
}

// counted are the operations of a step.
type counted struct{ puts, deletes, txns, clientCompactions int64 }

func newStep(w *mvcc.Writer, current state, wanted func(id uint64) bool) *step {
	s := &step{w: w, state: current, wanted: wanted, leases: leaseWriter{batch: w.Batch(), charge: w.Charge}}
	s.leases.checked = &s.state.checkedLease
	w.OnLease(s.leases.move)
	return s
}

func (s *step) header() *pb.ResponseHeader {
	return &pb.ResponseHeader{Revision: s.w.View().Head().Current}
}

func (s *step) entry(e Entry) error {
	if e.Index <= s.state.Index {
		return fmt.Errorf("the raft log contains an index at or below %d, which is already applied", s.state.Index)
	}
	s.state.Index, s.state.Term = e.Index, e.Term
	s.state.track(e)
	if e.Configuration != nil {
		s.state.ConfigurationIndex, s.state.Configuration = e.Index, append([]byte{}, e.Configuration...)
		if err := putConfiguration(s.w.Batch(), s.state.Position); err != nil {
			return err
		}
		return s.state.setMembers(s.w.Batch(), e.Members)
	}
	if len(e.Payload) == 0 {
		return nil
	}
	_, requests, err := DecodeBatch(e.Payload)
	if err != nil {
		return err
	}
	for i, encoded := range requests {
		err := s.request(e.Index, encoded, s.refused[i])
		if errors.Is(err, mvcc.ErrTooLarge) {
			return &tooLarge{i, err}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *step) request(index uint64, encoded []byte, refused bool) error {
	if mark, ok := lineage.DecodeMark(encoded); ok {
		s.state.lineage.Identify(mark)
		s.state.pastUnsaved = true
		return nil
	}
	r := decodeRequest(encoded)
	if r == nil {
		// The same bytes are malformed on every member. Without an ID no client can
		// get the error.
		return nil
	}
	id := r.GetHeader().GetID()
	want := s.wanted != nil && s.wanted(id)
	s.partial, s.lists = false, budget.Lists{Limit: s.lists.Limit}
	var resp proto.Message
	var v2 v2tree.Result
	var err error
	if refused {
		err = ErrTooLarge
	} else if v2Request := v2tree.Unwrap(r); v2Request != nil {
		v2, err = s.v2Request(v2Request)
	} else {
		resp, err = s.dispatch(r, want)
	}
	s.w.EndTxn()
	if err != nil && !isRequestError(err) {
		return fmt.Errorf("request %x: %w", id, err)
	}
	if err == nil && s.lists.Err() != nil {
		err = budget.ErrListsOfWrite
	}
	if err != nil {
		resp = nil
	}
	kept := receipt{id: id, index: index}
	if want {
		s.outcomes = append(s.outcomes, Outcome{ID: id, Index: index, Response: resp, V2: v2, Err: err})
	} else if !s.partial && hasReceipt(r) {
		kept.response = resp
	}
	s.receipts = append(s.receipts, kept)
	return nil
}

// dispatch carries out one request. It must not have written anything when it
// returns a request error.
func (s *step) dispatch(r *pb.InternalRaftRequest, want bool) (proto.Message, error) {
	who := auth.Identity{User: r.GetHeader().GetUsername(), Revision: r.GetHeader().GetAuthRevision()}
	switch {
	case r.Put != nil, r.DeleteRange != nil, r.Txn != nil, r.Compaction != nil:
		return s.keyRequest(r, who, want)
	case r.LeaseGrant != nil, r.LeaseRevoke != nil, r.LeaseCheckpoint != nil:
		return s.leaseRequest(r, who)
	case r.Alarm != nil:
		return s.alarm(r.Alarm, s.header())
	case r.ClusterMemberAttrSet != nil:
		return s.publish(r.ClusterMemberAttrSet)
	case r.DowngradeInfoSet != nil:
		return s.setDowngrade(r.DowngradeInfoSet)
	default:
		return s.authRequest(r, who)
	}
}

func (s *step) keyRequest(r *pb.InternalRaftRequest, who auth.Identity, want bool) (proto.Message, error) {
	ctx := s.ctx
	t := txnWriter{w: s.w, leases: &s.leases, want: want, partial: &s.partial, lists: &s.lists, counted: &s.counted}
	if err := s.admit(r.Put != nil || hasPut(r.Txn)); err != nil {
		return nil, err
	}
	switch {
	case r.Put != nil:
		if err := s.state.auth.Of(who).Put(r.Put, s.leases.table().keys); err != nil {
			return nil, err
		}
		return t.put(ctx, r.Put)
	case r.DeleteRange != nil:
		if err := s.state.auth.Of(who).Delete(r.DeleteRange); err != nil {
			return nil, err
		}
		return t.deleteRange(ctx, r.DeleteRange)
	case r.Txn != nil:
		if err := s.state.auth.Of(who).Txn(r.Txn, s.leases.table().keys); err != nil {
			return nil, err
		}
		s.txns++
		return t.txn(ctx, r.Txn)
	default:
		err := s.w.Compact(r.Compaction.Revision)
		// A client that keeps more history than the members do is always too late, and could otherwise never take over.
		if r.ID != ownCompaction && (err == nil || errors.Is(err, ErrCompacted)) {
			s.clientCompactions++
		}
		if err != nil {
			return nil, err
		}
		return &pb.CompactionResponse{Header: s.header()}, nil
	}
}

// admit refuses requests while an alarm is raised: CORRUPT refuses all, NOSPACE
// those that add data.
func (s *step) admit(adds bool) error {
	switch {
	case s.state.raised(pb.AlarmType_CORRUPT):
		return ErrCorrupt
	case adds && s.state.raised(pb.AlarmType_NOSPACE):
		return ErrNoSpace
	}
	return nil
}

// hasPut reports whether any branch of a transaction has a put.
func hasPut(r *pb.TxnRequest) bool {
	for _, branch := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range branch {
			if op.GetRequestPut() != nil || hasPut(op.GetRequestTxn()) {
				return true
			}
		}
	}
	return false
}

func (s *step) alarm(r *pb.AlarmRequest, header *pb.ResponseHeader) (proto.Message, error) {
	resp := &pb.AlarmResponse{Header: header}
	alarm, answer := newAlarm(r), newAlarm(r)
	switch r.Action {
	case pb.AlarmRequest_GET:
		resp.Alarms = s.state.alarmsOf(r.Alarm)
	case pb.AlarmRequest_ACTIVATE:
		if r.Alarm == pb.AlarmType_NONE {
			break
		}
		if err := s.state.raise(s.w.Batch(), alarm); err != nil {
			return nil, err
		}
		resp.Alarms = append(resp.Alarms, answer)
	case pb.AlarmRequest_DEACTIVATE:
		cleared, err := s.state.clear(s.w.Batch(), alarm)
		if err != nil {
			return nil, err
		}
		if cleared {
			resp.Alarms = append(resp.Alarms, answer)
		}
	default:
		return nil, ErrUnknownRequest
	}
	return resp, nil
}

func newAlarm(r *pb.AlarmRequest) *pb.AlarmMember {
	return &pb.AlarmMember{MemberID: r.MemberID, Alarm: r.Alarm}
}

// publish sets the attributes that a member publishes when it starts.
func (s *step) publish(r *membershippb.ClusterMemberAttrSetRequest) (proto.Message, error) {
	i, found := s.state.member(r.Member_ID)
	if !found {
		return nil, ErrMemberNotFound
	}
	member := s.state.members[i]
	member.Name = r.GetMemberAttributes().GetName()
	member.ClientURLs = r.GetMemberAttributes().GetClientUrls()
	if err := s.state.setMember(s.w.Batch(), member); err != nil {
		return nil, err
	}
	return &pb.EmptyResponse{}, nil
}
