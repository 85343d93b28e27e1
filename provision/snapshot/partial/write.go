package partial

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/provision/base/keyname"
	"muster/provision/hint"
	"muster/templates/shellword"
)

// unchanged compares with the revision of the last write, which is 0 for a missing key.
func unchanged(key string, revision int64) []*pb.Compare {
	return []*pb.Compare{{Key: []byte(key), Target: pb.Compare_MOD, Result: pb.Compare_EQUAL, TargetUnion: &pb.Compare_ModRevision{ModRevision: revision}}}
}

func putOps(key string, value []byte) []*pb.RequestOp {
	return []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: value}}}}
}

func (p *Plan) seen(key string) int64 {
	if now := p.present[key]; now != nil {
		return now.revision
	}
	return 0
}

// request makes a write unless the key has changed, and reads the key otherwise.
func (p *Plan) request(w Write) *pb.TxnRequest {
	key := []byte(w.Key)
	r := &pb.TxnRequest{Compare: unchanged(w.Key, p.seen(w.Key)), Failure: []*pb.RequestOp{rangeOp(&pb.RangeRequest{Key: key})}}
	if w.Action != Delete {
		r.Success = putOps(w.Key, p.wanted[w.Key].value)
		return r
	}
	r.Success = []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key}}}}
	if now := p.present[w.Key]; now.isObject() && !now.lacksStatus() { // controllers react to the earlier deletions
		r.Compare[0].Target, r.Compare[0].TargetUnion = pb.Compare_CREATE, &pb.Compare_CreateRevision{CreateRevision: now.created}
	}
	return r
}

// overtaken is the revision of a write that was not made.
const overtaken = -1

// writeBatch adds the revision of each write to those of the earlier batches. After an error, some outcomes are unknown.
func (p *Plan) writeBatch(ctx context.Context, store *Store, batch []Write, revisions map[string]int64) error {
	for pending := p.pending(batch, revisions); len(pending) > 0; pending = p.pending(pending, revisions) {
		all := p.transactions(pending)
		outcomes, failures := make([][]int64, len(all)), make([]error, len(all))
		var inFlight sync.WaitGroup
		for i, t := range all {
			// A failure cancels no other transaction, because the journal needs its outcome.
			inFlight.Go(func() { outcomes[i], failures[i] = p.write(ctx, store, t) })
		}
		inFlight.Wait()
		var err error
		for i, t := range all {
			for at, revision := range outcomes[i] {
				// A shared owner looks overtaken to a later transaction if its controller has written a status.
				if earlier, known := revisions[t[at].Key]; !known || revision > earlier {
					revisions[t[at].Key] = revision
				}
			}
			if err == nil && failures[i] != nil {
				err = fmt.Errorf("write %s: %w", keyname.Printable(t[len(outcomes[i])].Key), failures[i])
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// pending returns the writes without a revision. It gives up a volume whose claim another client has created first,
// because Kubernetes would delete it with its data, and likewise a token.
func (p *Plan) pending(writes []Write, revisions map[string]int64) (rest []Write) {
	for _, w := range writes {
		if _, known := revisions[w.Key]; known {
			continue
		}
		if w.Action != Delete {
			if required, _ := p.wanted[w.Key].required(); revisions[required] == overtaken && p.present[required] == nil {
				revisions[w.Key] = overtaken
				continue
			}
		}
		rest = append(rest, w)
	}
	return rest
}

// write returns the revisions of the first writes: of all, unless one fails or is very large. Each key has a
// transaction of its own within the common one, so that a changed key does not hold up the others.
func (p *Plan) write(ctx context.Context, store *Store, writes transaction) (revisions []int64, err error) {
	var ops []*pb.RequestOp
	for _, w := range writes {
		ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: p.request(w)}})
	}
	responses, err := store.send(ctx, ops)
	for i, response := range responses {
		if txn := response.GetResponseTxn(); txn.Succeeded {
			revisions = append(revisions, txn.Responses[0].GetResponsePut().GetHeader().GetRevision())
		} else {
			revisions = append(revisions, p.outcome(writes[i], txn.Responses[0].GetResponseRange().GetKvs()))
		}
	}
	if !errors.Is(err, errTooLarge) || writes[len(revisions)].Action == Delete {
		return revisions, err
	}
	large := writes[len(revisions)]
	if err := store.putLarge(ctx, large.Key, p.wanted[large.Key].value, p.seen(large.Key)); err != nil {
		return revisions, err
	}
	found, err := store.get(ctx, []string{large.Key})
	if err != nil {
		return revisions, err
	}
	return append(revisions, p.outcome(large, found)), nil
}

// outcome judges a write by the state of its key, because an attempt whose response was lost may
// have made it.
func (p *Plan) outcome(w Write, found []*mvccpb.KeyValue) (revision int64) {
	switch {
	case w.Action == Delete && len(found) == 0:
		return 0
	case w.Action != Delete && len(found) == 1 && bytes.Equal(found[0].Value, p.wanted[w.Key].value):
		return found[0].ModRevision
	}
	return overtaken
}

// putLarge writes a value near the size limit, unless the key has changed since the revision seen.
// It tries the request with which a kube-apiserver creates a key. A larger value leaves no room for
// a comparison, so the key is read before and after a plain put.
func (s *Store) putLarge(ctx context.Context, key string, value []byte, seen int64) error {
	s.largePut.Lock()
	defer s.largePut.Unlock()
	if _, err := s.txn(ctx, &pb.TxnRequest{Compare: unchanged(key, seen), Success: putOps(key, value)}); !errors.Is(err, errTooLarge) {
		return err
	}
	if last, err := s.lastWrite(ctx, key, 0); err != nil || last != seen {
		return err
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	host := s.hosts[s.current.Load()]
	put, err := s.members[host].Put(call, &pb.PutRequest{Key: []byte(key), Value: value})
	if err != nil {
		return explain(host, err)
	}
	last, err := s.lastWrite(ctx, key, put.Header.Revision-1)
	if err == nil && last > seen {
		err = hint.Add(errors.New("it has replaced a value that another client wrote at the same moment"),
			"read that value with "+shellword.Join("muster", "ctl", "--", "get", key, fmt.Sprint("--rev=", last)))
	}
	return err
}

// lastWrite returns the ModRevision that a key had at a revision, or has now if that is 0.
func (s *Store) lastWrite(ctx context.Context, key string, at int64) (int64, error) {
	responses, err := s.send(ctx, []*pb.RequestOp{rangeOp(&pb.RangeRequest{Key: []byte(key), Revision: at, KeysOnly: true})})
	if err != nil || len(responses[0].GetResponseRange().Kvs) == 0 {
		return 0, err
	}
	return responses[0].GetResponseRange().Kvs[0].ModRevision, nil
}
