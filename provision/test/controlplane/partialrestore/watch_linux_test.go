package partialrestore

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/kvserver/test/support/kubeapi"
)

// watchers have a watch for each resource. They reconnect after every event, which is the worst that can happen to an informer.
type watchers struct {
	*application
	client *http.Client
	stop   func()
	// prefixes are those of the watched keys.
	prefixes []string
	// seen has "TYPE KEY" for each event, and failures the error that has ended the watch of a prefix.
	seen, failures sync.Map
}

func (a *application) watch(t *testing.T) *watchers {
	urls := map[string]string{
		"namespaces": namespaces, "persistentvolumes": volumes, "apiextensions.k8s.io/customresourcedefinitions": definitions,
		"services/specs/" + a.namespace:              path(a.namespace, "services"),
		"services/endpoints/" + a.namespace:          path(a.namespace, "endpoints"),
		a.namespace + ".test/widgets/" + a.namespace: path(a.namespace, "widgets"),
	}
	for _, resource := range []string{
		"deployments", "replicasets", "statefulsets", "controllerrevisions", "jobs", "pods", claims, "endpointslices",
		"serviceaccounts", "configmaps", "secrets",
	} {
		urls[resource+"/"+a.namespace] = path(a.namespace, resource)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	w := &watchers{application: a, client: kubeapi.Client(0)}
	w.client.Transport.(*http.Transport).ForceAttemptHTTP2 = true // a new watch needs no handshake
	w.stop = func() { cancel(); running.Wait(); w.client.CloseIdleConnections() }
	t.Cleanup(w.stop)
	for below, url := range urls {
		if url == path(a.namespace, "widgets") && !a.exists(url) {
			continue // the watch of a new definition begins with a list
		}
		var list struct {
			Metadata struct{ ResourceVersion string }
		}
		check(t, json.Unmarshal(a.must(t, http.MethodGet, url+"?limit=1", ""), &list))
		prefix := a.prefix + "/" + below + "/"
		w.prefixes = append(w.prefixes, prefix)
		running.Go(func() {
			var err error
			for version := list.Metadata.ResourceVersion; err == nil; {
				version, err = w.next(ctx, url, prefix, version)
			}
			w.failures.Store(prefix, err)
		})
	}
	return w
}

// next records the first event after a resource version, and returns the version of that event.
func (w *watchers) next(ctx context.Context, url, prefix, version string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+w.server.Address+url+"?watch&resourceVersion="+version, nil)
	if err != nil {
		return "", err
	}
	request.Header.Set("Authorization", "Bearer "+kubeapi.Token)
	response, err := w.client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	var event struct {
		Type   string
		Object struct {
			Metadata struct{ Name, ResourceVersion string }
			Message  string
		}
	}
	switch err := json.NewDecoder(response.Body).Decode(&event); {
	case response.StatusCode != http.StatusOK, event.Type == "ERROR":
		return "", fmt.Errorf("%s: %s", response.Status, event.Object.Message)
	case err != nil: // the kube-apiserver has ended the watch
		return version, nil
	}
	w.seen.Store(event.Type+" "+prefix+event.Object.Metadata.Name, true)
	return event.Object.Metadata.ResourceVersion, nil
}

// checkEvents requires an event for each write of a run.
func (w *watchers) checkEvents(t *testing.T, r run) {
	types := map[string]string{"create": "ADDED", "reset": "MODIFIED", "delete": "DELETED"}
	widgets := w.prefix + "/" + w.namespace + ".test/"
	endsWatchOfWidgets := slices.ContainsFunc(r.Plan.Writes, func(write write) bool {
		return write.Action == "delete" && strings.HasSuffix(write.Key, "/"+w.definition())
	})
	var missing []string
	for _, write := range r.Plan.Writes {
		isWatched := slices.ContainsFunc(w.prefixes, func(prefix string) bool { return strings.HasPrefix(write.Key, prefix) })
		mayBeMissed := endsWatchOfWidgets && strings.HasPrefix(write.Key, widgets)
		if isWatched && !mayBeMissed && !slices.Contains(r.Overtaken, write.Key) {
			missing = append(missing, types[write.Action]+" "+write.Key)
		}
	}
	wanted := len(missing)
	for deadline := time.Now().Add(time.Minute); ; <-time.After(200 * time.Millisecond) {
		missing = slices.DeleteFunc(missing, func(event string) bool { _, ok := w.seen.Load(event); return ok })
		if len(missing) == 0 {
			t.Logf("the watchers have seen all %d events", wanted)
			return
		}
		if time.Now().After(deadline) {
			break
		}
	}
	t.Errorf("the watchers have missed %d of %d events, such as %s", len(missing), wanted, missing[0])
	for prefix, err := range w.failures.Range {
		t.Logf("the watch of %s has ended: %v", prefix, err)
	}
}
