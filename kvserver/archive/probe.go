package archive

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/report"
)

const probeTimeout = 30 * time.Second

// ProbeResult says whether a machine can use a store. Its JSON form is stable.
type ProbeResult report.Probe

// Probe writes, reads, lists and deletes a small object.
func (p Place) Probe(ctx context.Context) ProbeResult {
	store, err := p.open("")
	if err != nil {
		return failedProbe(err)
	}
	return probe(ctx, store)
}

func failedProbe(err error) ProbeResult { return ProbeResult{Error: err.Error(), Hint: hint.Of(err)} }

func probe(ctx context.Context, store objectstore.Store) (result ProbeResult) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	name := "probe-" + rand.Text()
	if err := store.Put(ctx, name, strings.NewReader(name)); err != nil {
		return failedProbe(fmt.Errorf("write a probe object: %w", err))
	}
	if err := findProbe(ctx, store, name); err != nil {
		result = failedProbe(err)
	}
	if err := store.Delete(ctx, name); err != nil {
		result.Warning = "delete a probe object: " + err.Error()
	}
	return result
}

func readProbe(ctx context.Context, store objectstore.Store, name string) ([]byte, error) {
	content, err := store.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(content, int64(len(name))+1))
	return text, errors.Join(err, content.Close())
}

// rclone can return a new object as empty for a moment, if other hosts probe at the same time.
const probeRereads, probePause = 8, 250 * time.Millisecond

func findProbe(ctx context.Context, store objectstore.Store, name string) error {
	text, err := readProbe(ctx, store, name)
	for i := 0; i < probeRereads && err == nil && len(text) == 0; i++ {
		select {
		case <-ctx.Done():
		case <-time.After(probePause):
		}
		text, err = readProbe(ctx, store, name)
	}
	if err != nil {
		return fmt.Errorf("read a probe object: %w", err)
	}
	if string(text) != name {
		return hint.Add(errors.New("read a probe object: its content has changed"), "check that the endpoint is that of an S3 service")
	}
	listed, err := store.Entries(ctx, name, "")
	if err == nil && len(listed) == 0 {
		err = errShortList
	}
	if err != nil {
		return fmt.Errorf("list a probe object: %w", err)
	}
	return nil
}

// ServeHTTP answers with a ProbeResult. With the parameter complete, a leader first brings the
// backup up to date, which may take as long as a snapshot. Spaces before the result show its progress.
func (w *Writer) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	response.Header().Set("Content-Type", "application/json")
	result := probe(request.Context(), w.store)
	if _, leads := w.config.Source.Leading(); leads && result.Error == "" && request.URL.Query().Has("complete") {
		err := showProgress(response, &w.config.Metrics.sent, func() error { return w.complete(request.Context()) })
		if result.Complete = err == nil; err != nil && !errors.Is(err, errDeposed) {
			result = failedProbe(err)
		}
	}
	_ = json.NewEncoder(response).Encode(result) // the client has gone
}

func (w *Writer) complete(ctx context.Context) error {
	result := make(chan error, 1)
	select {
	case w.requests <- result:
		return <-result
	case <-ctx.Done():
		return ctx.Err()
	}
}

const progressEvery = 10 * time.Second

// showProgress sends a space for each interval in which the store has taken bytes, until the work ends.
func showProgress(response http.ResponseWriter, sent *sentBytes, work func() error) error {
	before, ended := sent.Load(), make(chan error, 1)
	go func() { ended <- work() }()
	for {
		select {
		case err := <-ended:
			return err
		case <-time.After(progressEvery):
		}
		if now := sent.Load(); now != before {
			before = now
			_, _ = io.WriteString(response, " ") // the client has gone
			_ = http.NewResponseController(response).Flush()
		}
	}
}
