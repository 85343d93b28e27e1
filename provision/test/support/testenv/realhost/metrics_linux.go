package realhost

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"testing"
	"time"
)

// metricsURL is the same on a host and on the workstation, which have different loopback interfaces.
const metricsURL = "http://127.0.0.1:2381"

// CompareMetrics fails if the member of the host lacks a metric of a musterd that runs without a
// unit or a pod. A sandbox can hide the files from which metrics are read.
func (h *Host) CompareMetrics(t testing.TB, musterd string) {
	t.Helper()
	bare := exec.Command(musterd, "--data-dir", t.TempDir(), "--listen-metrics-urls", metricsURL)
	if err := bare.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = bare.Process.Kill() // it may have ended
		_ = bare.Wait()         // reports the signal
	}()
	installed := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return h.Dial(ctx, address) }}
	have, want := metricNames(t, installed), metricNames(t, &http.Transport{})
	t.Logf("%s has %d metrics, and a bare musterd %d", h.Name, len(have), len(want))
	if missing := slices.DeleteFunc(want, func(name string) bool { return slices.Contains(have, name) }); len(missing) > 0 {
		t.Errorf("the member on %s lacks %v", h.Name, missing)
	}
}

var metricType = regexp.MustCompile(`(?m)^# TYPE (\S+)`)

// metricNames waits until the member is ready.
func metricNames(t testing.TB, route *http.Transport) (names []string) {
	t.Helper()
	defer route.CloseIdleConnections()
	client := &http.Client{Transport: route, Timeout: time.Minute}
	for deadline := time.Now().Add(2 * time.Minute); ; <-time.After(200 * time.Millisecond) {
		_, err := get(client, "/readyz")
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	text, err := get(client, "/metrics")
	for _, match := range metricType.FindAllStringSubmatch(text, -1) {
		names = append(names, match[1])
	}
	if err != nil || len(names) == 0 {
		t.Fatalf("no metrics in %q: %v", text, err)
	}
	return names
}

func get(client *http.Client, path string) (string, error) {
	response, err := client.Get(metricsURL + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close() //nolint:errcheck // it was only read
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s: %s", path, response.Status, body)
	}
	return string(body), err
}
