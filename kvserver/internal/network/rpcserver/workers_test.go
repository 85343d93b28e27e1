package rpcserver_test

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// TestIdleGoroutinesEnd makes sure that the memory for many requests at a time is not kept for ever.
func TestIdleGoroutinesEnd(t *testing.T) {
	const requests, few = 200, 20
	s := start(t, nil)
	client := pb.NewKVClient(s.dial(t))
	if _, err := client.Put(t.Context(), &pb.PutRequest{}); err != nil { // connects
		t.Fatal(err)
	}
	before := runtime.NumGoroutine()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var waiting sync.WaitGroup
	for range requests {
		waiting.Go(func() { _, _ = client.Put(ctx, &pb.PutRequest{Key: []byte("wait")}) })
		<-s.waiting
	}
	cancel()
	waiting.Wait()
	late := time.After(30 * time.Second)
	for runtime.NumGoroutine() > before+few {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-late:
			t.Fatalf("%d goroutines, %d before the requests", runtime.NumGoroutine(), before)
		}
	}
}
