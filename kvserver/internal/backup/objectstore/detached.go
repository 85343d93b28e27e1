package objectstore

import (
	"context"
	"io"
	"time"
)

// detached is a Store whose calls return when their context ends. System calls do not, while the
// server of a network file system is away.
type detached struct{ store Store }

func detach[T any](ctx context.Context, call func() (T, error)) (T, error) {
	var result, none T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = call()
		activityOf(ctx).advance(0)
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
	}
	select { // a call that does not hang removes its temporary file
	case err := <-done:
		return result, err
	case <-time.After(abortTimeout):
		return none, unavailable{context.Cause(ctx)}
	}
}

func detachError(ctx context.Context, call func() error) error {
	_, err := detach(ctx, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// Put implements Store.
func (d detached) Put(ctx context.Context, name string, content io.Reader) error {
	return detachError(ctx, func() error { return d.store.Put(ctx, name, content) })
}

// Get implements Store.
func (d detached) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	file, err := detach(ctx, func() (io.ReadCloser, error) { return d.store.Get(ctx, name) })
	if err != nil {
		return nil, err
	}
	reader, writer := io.Pipe()
	stop := context.AfterFunc(ctx, func() { writer.CloseWithError(unavailable{context.Cause(ctx)}) })
	go func() {
		defer stop()
		defer file.Close()
		_, err := io.Copy(writer, watchedBody{file, activityOf(ctx)})
		writer.CloseWithError(err)
	}()
	return reader, nil
}

// List implements Store.
func (d detached) List(ctx context.Context) ([]string, error) {
	return detach(ctx, func() ([]string, error) { return d.store.List(ctx) })
}

// Entries implements Store.
func (d detached) Entries(ctx context.Context, prefix, after string) ([]Entry, error) {
	return detach(ctx, func() ([]Entry, error) { return d.store.Entries(ctx, prefix, after) })
}

// Delete implements Store.
func (d detached) Delete(ctx context.Context, name string) error {
	return detachError(ctx, func() error { return d.store.Delete(ctx, name) })
}

// RemoveUnfinished implements Store.
func (d detached) RemoveUnfinished(ctx context.Context, before time.Time, accept func(string) bool) error {
	return detachError(ctx, func() error { return d.store.RemoveUnfinished(ctx, before, accept) })
}
