// Package kubeworks checks that Kubernetes works, and not only its store.
package kubeworks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"
)

// Server sends a request to one kube-apiserver. POST has a body in YAML, and PATCH a merge patch.
type Server func(method, path, body string) ([]byte, error)

// NewServer returns the kube-apiserver at HOST:PORT. The token may be empty.
func NewServer(client *http.Client, address, token string) Server {
	return func(method, path, body string) ([]byte, error) {
		r, err := http.NewRequestWithContext(context.Background(), method, "https://"+address+path, strings.NewReader(body))
		if err != nil {
			return nil, err
		}
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		r.Header.Set("Content-Type", map[string]string{http.MethodPost: "application/yaml", http.MethodPatch: "application/merge-patch+json"}[method])
		response, err := client.Do(r)
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if response.StatusCode >= http.StatusMultipleChoices {
			err = fmt.Errorf("%s %s: %s: %.400s", method, path, response.Status, text)
		}
		return text, err
	}
}

// Checker keeps its objects in a namespace of its own, and remembers which Jobs have finished.
type Checker struct {
	// Pod has the fields, in YAML, of the spec of a Pod that becomes ready.
	Pod string
	// Patience is how long each part of the check may take.
	Patience time.Duration
	// FirstWrite, unless zero, is a shorter time until each kube-apiserver stores an object.
	FirstWrite time.Duration

	round    int
	finished map[string]string // the time, by UID
}

const (
	namespace   = "works"
	core        = "/api/v1/namespaces/" + namespace
	deployments = "/apis/apps/v1/namespaces/" + namespace + "/deployments"
)

// Store returns the keys below a path such as /configmaps/NAMESPACE/, without the help of a kube-apiserver.
type Store func(below string) ([]string, error)

// Check returns the parts of Kubernetes that do not work. store is nil if the test cannot read it.
func (c *Checker) Check(servers []Server, store Store) error {
	c.round++
	first := servers[0]
	for i, s := range servers {
		if err := within(cmp.Or(c.FirstWrite, c.Patience), fmt.Sprintf("kube-apiserver %d stores no object", i+1), func() error { return c.stores(s, i) }); err != nil {
			return err
		}
	}
	var failed []error
	for i, s := range servers {
		failed = append(failed, c.eventually(fmt.Sprintf("kube-apiserver %d does not list what the store has", i+1), func() error { return lists(s, first, store) }))
	}
	return errors.Join(append(failed,
		c.eventually("a Deployment does not roll out", func() error { return c.rollsOut(first) }),
		c.eventually("an EndpointSlice does not match the ready Pods", func() error { return endpointsMatch(first) }),
		c.Finished(first))...)
}

func (c *Checker) eventually(fault string, check func() error) error {
	return within(c.Patience, fault, check)
}

func within(patience time.Duration, fault string, check func() error) error {
	for deadline := time.Now().Add(patience); ; <-time.After(time.Second) {
		err := check()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: %w", fault, err)
		}
	}
}

func (s Server) create(path, format string, args ...any) error {
	answer, err := s(http.MethodPost, path, "---\n"+fmt.Sprintf(format, args...))
	if strings.Contains(string(answer), `"AlreadyExists"`) {
		return nil
	}
	return err
}

func (c *Checker) stores(s Server, n int) error {
	return errors.Join(s.create("/api/v1/namespaces", "{metadata: {name: %s}}", namespace), s.create(core+"/configmaps", "{metadata: {name: round-%d-%d}}", c.round, n))
}

// lists compares the cache of a kube-apiserver with the store, or else with a consistent list.
func lists(s, reference Server, store Store) error {
	cached, err := s.names(core + "/configmaps?resourceVersion=0")
	if err != nil {
		return err
	}
	if store == nil {
		store = func(string) ([]string, error) { return reference.names(core + "/configmaps") }
	}
	stored, err := store("/configmaps/" + namespace + "/")
	for i, key := range stored {
		stored[i] = path.Base(key)
	}
	if err == nil && !slices.Equal(cached, stored) {
		err = fmt.Errorf("it has %v, and the store has %v", cached, stored)
	}
	return err
}

func (c *Checker) rollsOut(s Server) error {
	err := errors.Join(
		s.create(core+"/services", "{metadata: {name: web}, spec: {clusterIP: None, selector: {app: web}, ports: [{port: 80}]}}"),
		s.create(deployments, "{metadata: {name: web}, spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {%s}}}}", c.Pod),
		s.create("/apis/batch/v1/namespaces/"+namespace+"/jobs", "{metadata: {name: once}, spec: {activeDeadlineSeconds: 1, template: {spec: {restartPolicy: Never, %s}}}}", c.Pod))
	if err == nil {
		_, err = s(http.MethodPatch, deployments+"/web", fmt.Sprintf(`{"spec":{"template":{"metadata":{"labels":{"round":"%d"}}}}}`, c.round))
	}
	return cmp.Or(err, s.RolledOut(namespace))
}

// RolledOut returns an error while a Deployment of a namespace lacks Pods, or has old ones.
func (s Server) RolledOut(namespace string) error {
	all, err := s.list("/apis/apps/v1/namespaces/" + namespace + "/deployments")
	for _, d := range all {
		if is, want := d.Status, d.Spec.Replicas; is.ObservedGeneration != d.Metadata.Generation || is.Replicas != want || is.UpdatedReplicas != want || is.ReadyReplicas != want {
			return fmt.Errorf("%s has generation %d and the status %+v", d, d.Metadata.Generation, is)
		}
	}
	return err
}

func endpointsMatch(s Server) error {
	services, err1 := s.list("/api/v1/services")
	pods, err2 := s.list("/api/v1/pods")
	endpointSlices, err3 := s.list("/apis/discovery.k8s.io/v1/endpointslices")
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	for _, service := range services {
		ready, served := map[string]bool{}, map[string]bool{}
		for _, pod := range pods {
			if pod.has(service.Metadata.Namespace, service.Spec.Selector) && pod.since("Ready") != "" && pod.Metadata.DeletionTimestamp == "" {
				ready[pod.Metadata.UID] = true
			}
		}
		for _, slice := range endpointSlices {
			for _, e := range slice.Endpoints {
				if e.Conditions.Ready && slice.has(service.Metadata.Namespace, map[string]any{"kubernetes.io/service-name": service.Metadata.Name}) {
					served[e.TargetRef.UID] = true
				}
			}
		}
		if len(service.Spec.Selector) > 0 && !maps.Equal(ready, served) {
			return fmt.Errorf("the Service %s leads to %v, and the ready Pods are %v", service, served, ready)
		}
	}
	return nil
}

// Finished records the Jobs that have finished. It returns an error if one has started again, or if
// an earlier revision of a Helm release is deployed again beside a later one.
func (c *Checker) Finished(s Server) error {
	var jobs, revisions []object
	failed := []error{c.eventually("Jobs and Secrets cannot be listed", func() (err error) {
		if jobs, err = s.list("/apis/batch/v1/jobs"); err == nil {
			revisions, err = s.list("/api/v1/secrets?labelSelector=owner%3Dhelm,status%3Ddeployed")
		}
		return err
	})}
	if c.finished == nil {
		c.finished = map[string]string{}
	}
	for _, job := range jobs {
		end := job.since("Complete") + job.since("Failed")
		if before := c.finished[job.Metadata.UID]; before != "" && before != end {
			failed = append(failed, fmt.Errorf("the Job %s had finished, and has started again", job))
		}
		c.finished[job.Metadata.UID] = end
	}
	deployed := map[string]int{}
	for _, r := range revisions {
		release := r.Metadata.Namespace + "/" + r.Metadata.Labels["name"]
		if deployed[release]++; deployed[release] == 2 {
			failed = append(failed, fmt.Errorf("the Helm release %s has two revisions that are deployed", release))
		}
	}
	return errors.Join(failed...)
}
