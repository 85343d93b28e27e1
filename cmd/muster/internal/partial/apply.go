package partial

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/provision/hint"
	"muster/provision/keyname"
)

// Settle is how long the controllers of Kubernetes get to see one wave of writes.
const Settle = 2 * time.Second

// Result is what Apply has done. Its JSON form is stable.
type Result struct {
	Created int `json:"created"`
	Reset   int `json:"reset"`
	// Overtaken keys were written by another client after the plan was made, and keep that write.
	Overtaken []string `json:"overtaken"`
	// DeletedAgain keys were restored, and then deleted by another client.
	DeletedAgain []string `json:"deletedAgain"`

	written []string
}

// Apply makes the writes. It waits for settle between two waves, and before it verifies that
// objects of Kubernetes still exist.
func (p *Plan) Apply(ctx context.Context, store *Store, settle time.Duration) (*Result, error) {
	if err := p.checkNamespaces(ctx, store, slices.Collect(maps.Keys(p.wanted))); err != nil { // the operator may have taken long to answer
		return nil, err
	}
	r := &Result{Overtaken: []string{}, DeletedAgain: []string{}}
	for rest := p.Writes; len(rest) > 0; {
		writes := p.transaction(rest)
		err := p.write(ctx, store, writes, r)
		if rest = rest[len(writes):]; err == nil && len(rest) > 0 && rest[0].wave != writes[0].wave {
			err = pause(ctx, settle)
		}
		if err != nil {
			return nil, p.stopped(r, err)
		}
	}
	if err := p.verify(ctx, store, settle, r); err != nil {
		return nil, p.stopped(r, err)
	}
	return r, nil
}

func (p *Plan) stopped(r *Result, cause error) error {
	err := fmt.Errorf("the restore has stopped after %d of %d keys: %w", len(r.written), len(p.Writes), cause)
	if hint.Of(cause) == "" {
		return hint.Add(err, "run the same command again")
	}
	return err
}

// write gives each key a transaction of its own within the common one, so that a key which was
// written meanwhile does not hold up the others.
func (p *Plan) write(ctx context.Context, store *Store, writes []Write, r *Result) error {
	var ops []*pb.RequestOp
	for _, w := range writes {
		key, seen := []byte(w.Key), int64(0) // the revision of a missing key
		if now := p.present[w.Key]; now != nil {
			seen = now.revision
		}
		ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: key, Target: pb.Compare_MOD, Result: pb.Compare_EQUAL, TargetUnion: &pb.Compare_ModRevision{ModRevision: seen}}},
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: p.wanted[w.Key].value}}}},
			Failure: []*pb.RequestOp{rangeOp(&pb.RangeRequest{Key: key})},
		}}})
	}
	responses, err := store.send(ctx, ops)
	for i, response := range responses {
		w := writes[i]
		if !hasValue(response.GetResponseTxn(), p.wanted[w.Key].value) {
			r.Overtaken = append(r.Overtaken, w.Key)
			continue
		}
		if r.written = append(r.written, w.Key); w.Action == Create {
			r.Created++
		} else {
			r.Reset++
		}
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", keyname.Printable(writes[len(responses)].Key), err)
	}
	return nil
}

// hasValue also accepts a failed comparison, because an attempt whose response was lost may have
// written the key.
func hasValue(response *pb.TxnResponse, value []byte) bool {
	if response.Succeeded {
		return true
	}
	kvs := response.Responses[0].GetResponseRange().GetKvs()
	return len(kvs) == 1 && bytes.Equal(kvs[0].Value, value)
}

// verify finds the objects that a controller of Kubernetes has deleted again.
func (p *Plan) verify(ctx context.Context, store *Store, settle time.Duration, r *Result) error {
	objects := slices.DeleteFunc(slices.Clone(r.written), func(key string) bool { return p.wanted[key].UID == "" && p.wanted[key].EncryptedWith == "" })
	if len(objects) == 0 {
		return nil
	}
	if err := pause(ctx, settle); err != nil {
		return err
	}
	found, err := store.get(ctx, objects)
	if err != nil {
		return err
	}
	present := p.source.versions(found)
	for _, key := range objects {
		if now := present[key]; now == nil || now.Deleting {
			r.DeletedAgain = append(r.DeletedAgain, key)
		}
	}
	return nil
}

// Incomplete returns an error if a listed key is not restored.
func (r *Result) Incomplete() error {
	if n := len(r.Overtaken) + len(r.DeletedAgain); n > 0 {
		return hint.Add(fmt.Errorf("%d of the listed keys did not get or keep the value of the backup, because other clients have written them", n),
			"check these keys; a controller may have replaced them. To restore them anyway, run the command again with --overwrite")
	}
	return nil
}
