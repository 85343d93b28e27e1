package kubernetes

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

// metrics returns the metrics of all members, one after the other.
func (s *store) metrics(t *testing.T) string {
	t.Helper()
	tls, err := transport.TLSInfo{
		CertFile: s.path("pki/apiserver-etcd-client.crt"), KeyFile: s.path("pki/apiserver-etcd-client.key"), TrustedCAFile: s.path("pki/ca.crt"),
	}.ClientConfig()
	if err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: tls}, Timeout: time.Minute}
	defer client.CloseIdleConnections()
	return scrape(t, client, s.endpoints)
}

func scrape(t *testing.T, client *http.Client, endpoints []string) string {
	t.Helper()
	var all strings.Builder
	for _, endpoint := range endpoints {
		response, err := client.Get(endpoint + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		_, err = io.Copy(&all, response.Body)
		if err := errors.Join(err, response.Body.Close()); err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("the metrics of %s: %s, %v", endpoint, response.Status, err)
		}
	}
	return all.String()
}

// sum adds the samples of a metric that have all the labels.
func sum(t *testing.T, metrics, name string, labels ...string) (total float64) {
	t.Helper()
	for line := range strings.Lines(metrics) {
		named := strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{")
		if !named || slices.ContainsFunc(labels, func(label string) bool { return !strings.Contains(line, label) }) {
			continue
		}
		value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		total += value
	}
	return total
}
