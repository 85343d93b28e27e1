package lifecycle

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"muster/provision/internal/test/testenv/realhost"
)

const (
	writeInterval = 600 * time.Millisecond
	configMaps    = "/api/v1/namespaces/default/configmaps"
	events        = "/api/v1/namespaces/default/events"
)

// load creates objects through every kube-apiserver, in every cluster.
type load struct {
	life *life
	mu   sync.Mutex
	// values has those of the acknowledged objects by path and name, and last the time of the newest one by path.
	values map[string]map[string]string
	last   map[string]time.Time
	outage time.Duration
}

func newLoad(l *life) *load {
	return &load{life: l, values: map[string]map[string]string{}, last: map[string]time.Time{}}
}

func (w *load) paths() []string {
	if w.life.events {
		return []string{configMaps, events}
	}
	return []string{configMaps}
}

// start writes through each kube-apiserver on its own, so that one that hangs does not hide the other.
func (w *load) start() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, path := range w.paths() {
		w.values[path], w.last[path] = map[string]string{}, time.Now()
		for i := range 2 {
			go func() {
				for ; w.life.t.Context().Err() == nil; <-time.After(writeInterval) {
					if all := w.life.plane.machines(); len(all) > 0 {
						w.write(all[i*(len(all)-1)], path)
					}
				}
			}()
		}
	}
}

func (w *load) write(m *realhost.Host, path string) error {
	name, value := "w"+strings.ToLower(rand.Text()), rand.Text()
	body := fmt.Sprintf("---\n{metadata: {name: %s, annotations: {value: %q}}, involvedObject: {namespace: default}}", name, value)
	if path == configMaps {
		body = strings.Replace(body, ", involvedObject: {namespace: default}", "", 1)
	}
	if _, err := apiOf(m)(http.MethodPost, path, body); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if gap := time.Since(w.last[path]); gap > 2*time.Second {
		w.life.logf("no write to %s for %.1f s", path, gap.Seconds())
	}
	w.outage = max(w.outage, time.Since(w.last[path]))
	w.values[path][name], w.last[path] = value, time.Now()
	return nil
}

// longestOutage is the longest time without an acknowledged write, including one that has not ended.
func (w *load) longestOutage() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, last := range w.last {
		w.outage = max(w.outage, time.Since(last))
	}
	return w.outage
}

// takeOutage is longestOutage, and begins a new measurement.
func (w *load) takeOutage() time.Duration {
	longest := w.longestOutage()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outage = 0
	return longest
}

func (w *load) acknowledged(path string) map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.values[path])
}

// keepOnly forgets the ConfigMaps that a restore has given up.
func (w *load) keepOnly(saved map[string]string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.values[configMaps] = saved
}

// stored returns the values that a kube-apiserver has, by name.
func stored(m *realhost.Host, path string) (map[string]string, error) {
	var list struct {
		Items []struct {
			Metadata struct {
				Name        string
				Annotations struct{ Value string }
			}
		}
	}
	text, err := apiOf(m)(http.MethodGet, path, "")
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	values := map[string]string{}
	for _, o := range list.Items {
		values[o.Metadata.Name] = o.Metadata.Annotations.Value
	}
	return values, err
}
