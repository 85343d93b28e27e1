package fleet

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"muster/cmd/muster/internal/ui/output"
	"muster/provision/inventory"
)

// replay prints a transcript below the name of its cluster. JSON waits for the list of results.
func (f *Fleet) replay(c *inventory.Cluster, said *transcript) {
	if f.io.Format == output.JSON {
		said.parts = slices.DeleteFunc(said.parts, func(p transcriptPart) bool { return !p.isErr })
	}
	if len(said.parts) == 0 {
		return
	}
	f.io.Screen.Lock()
	defer f.io.Screen.Unlock()
	frame := f.io.Out
	if f.io.Format == output.JSON {
		frame = f.io.Err
	}
	fmt.Fprintf(frame, "[%s]\n", c.Name)
	for _, p := range said.parts {
		if p.isErr {
			fmt.Fprint(f.io.Err, p.text)
		} else {
			fmt.Fprint(f.io.Out, p.text)
		}
	}
	fmt.Fprintln(frame)
}

// transcript has the standard output and standard error of a command in their order.
type transcript struct {
	mu    sync.Mutex
	parts []transcriptPart
}

type transcriptPart struct {
	isErr bool
	text  string
}

type transcriptWriter struct {
	to    *transcript
	isErr bool
}

// Write implements io.Writer.
func (w transcriptWriter) Write(p []byte) (int, error) {
	w.to.mu.Lock()
	defer w.to.mu.Unlock()
	w.to.parts = append(w.to.parts, transcriptPart{w.isErr, string(p)})
	return len(p), nil
}

// result has the JSON values of the standard output. The printer writes each with one call.
func (t *transcript) result() (r clusterResult) {
	for _, p := range t.parts {
		value := bytes.TrimSpace([]byte(p.text))
		if p.isErr || !json.Valid(value) {
			continue
		}
		if r.Result != nil {
			r.Events = append(r.Events, r.Result)
		}
		r.Result = value
	}
	return r
}
