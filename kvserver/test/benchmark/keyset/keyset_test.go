package keyset

import (
	"context"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

type listing struct {
	clientv3.KV
	keys []*mvccpb.KeyValue
}

func (l listing) Get(context.Context, string, ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	return &clientv3.GetResponse{Kvs: l.keys}, nil
}

func TestCheckFindsLostWrites(t *testing.T) {
	s := New(2, 100)
	write := func(i int) *mvccpb.KeyValue {
		put := s.next(i)
		return &mvccpb.KeyValue{Key: put.KeyBytes(), Value: put.ValueBytes()}
	}
	first, replaced, second := write(0), write(1), write(1)
	for name, keys := range map[string][]*mvccpb.KeyValue{"complete": {first, second}, "old value": {first, replaced}, "lost key": {first}} {
		if err := s.Check(t.Context(), listing{keys: keys}); (err == nil) != (name == "complete") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
