package writer

import (
	"context"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/wait"
)

const prefix = "load/"

// ToStore writes through the clients in turn.
func ToStore(timeout time.Duration, clients ...*clientv3.Client) Put {
	turn := 0
	return func(ctx context.Context, name, value string) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_, err := clients[turn%len(clients)].Put(ctx, prefix+name, value)
		turn++
		return err
	}
}

// Reconnecting writes through a client that it replaces after each failure, and closes with the context.
func Reconnecting(timeout time.Duration, connect func() (*clientv3.Client, error)) Put {
	var current *clientv3.Client
	return func(ctx context.Context, name, value string) error {
		if current == nil {
			client, err := connect()
			if err != nil {
				return err
			}
			context.AfterFunc(ctx, func() { _ = client.Close() })
			current = client
		}
		err := ToStore(timeout, current)(ctx, name, value)
		if err != nil {
			_ = current.Close()
			current = nil
		}
		return err
	}
}

// MustBeIn stops the writer, and fails the test unless a store has every acknowledged write.
func (w *Writer) MustBeIn(client *clientv3.Client) {
	w.t.Helper()
	w.Stop()
	ctx, cancel := context.WithTimeout(w.t.Context(), wait.Patience)
	defer cancel()
	var found *clientv3.GetResponse
	wait.NoError(w.t, "the written keys", func() (err error) { // the connection may be from before a restart
		found, err = client.Get(ctx, prefix, clientv3.WithPrefix())
		return err
	})
	stored := Writes{}
	for _, kv := range found.Kvs {
		stored[strings.TrimPrefix(string(kv.Key), prefix)] = string(kv.Value)
	}
	if err := w.Acknowledged().Check(stored); err != nil {
		w.t.Errorf("%v: %v", client.Endpoints(), err)
	}
}
