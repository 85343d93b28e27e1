package watch

import (
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// batch is the events of one topic in some revisions. All watchers of the topic share it.
type batch struct {
	events []*mvccpb.Event
	size   int         // approximate bytes in memory, without previous
	shared atomic.Bool // by more than one watcher

	reading  sync.Once // of the missing previous versions
	previous int       // their bytes
	err      error

	encoding sync.Once
	encoded  []byte
}

// Events are encoded once from these sizes on: for several watchers, and for one that others may follow.
const sharedBytes, largeBytes = 512, 2 << 20

// Encoding is events as the fields of an etcdserverpb.WatchResponse.
type Encoding struct {
	Fields []byte
	// Owner is equal for encodings that share their memory. Memory counts its bytes, with the events.
	Owner  any
	Memory int
}

// Encoding returns the encoding of Events that all streams share. It is not ok if sharing gains nothing.
func (r *Response) Encoding() (_ Encoding, ok bool) {
	b := r.batch
	if b == nil {
		return Encoding{}, false
	}
	size := b.size + b.previous
	if size < sharedBytes || size < largeBytes && !b.shared.Load() {
		return Encoding{}, false
	}
	b.encoding.Do(func() {
		b.encoded, _ = proto.Marshal(&pb.WatchResponse{Events: b.events}) // bytes and numbers cannot fail
	})
	fields := b.encoded
	for range len(b.events) - len(r.Events) {
		_, _, length := protowire.ConsumeField(fields)
		fields = fields[length:]
	}
	return Encoding{Fields: fields, Owner: b, Memory: size + len(b.encoded)}, true
}
