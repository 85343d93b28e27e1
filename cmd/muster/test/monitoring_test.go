package test

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/tier"
	"muster/templates"
)

// monitored runs Prometheus with the files of muster monitoring, and runs the queries
// of the dashboard.
func (w *workstation) monitored(t *testing.T) {
	tier.Need(t, "prometheus")
	file, server := w.hosts(t), t.TempDir()
	dir := filepath.Join(server, "muster")
	w.mustApply(t, file)
	if output, err := w.command("monitoring", dir, "-f", file).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	config := filepath.Join(server, "prometheus.yml")
	text, err := os.ReadFile(filepath.Join(dir, "add-to-prometheus.yml"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(config, append([]byte("global: {scrape_interval: 1s, evaluation_interval: 1s}\n"), text...), 0o600); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := listener.Addr().String()
	listener.Close()
	prometheus := exec.Command("prometheus", "--config.file", config, "--storage.tsdb.path", t.TempDir(),
		"--web.listen-address", address, "--log.level", "error")
	prometheus.Stderr = os.Stderr
	if err := prometheus.Start(); err != nil {
		t.Fatal(err)
	}
	defer prometheus.Wait()
	defer prometheus.Process.Kill()
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	model, err := templates.Monitoring{}.Dashboard()
	if err := errors.Join(err, json.Unmarshal(model, &dashboard)); err != nil || len(dashboard.Panels) < 10 {
		t.Fatalf("the dashboard has %d panels: %v", len(dashboard.Panels), err)
	}
	for _, panel := range dashboard.Panels {
		// These need a failure, requests or a backup.
		if strings.Contains(panel.Title, "backup") || strings.Contains(panel.Targets[0].Expr, "grpc_server_handled_total") {
			continue
		}
		query := strings.ReplaceAll(panel.Targets[0].Expr, "$cluster", "practice")
		for deadline := time.Now().Add(time.Minute); !hasData(address, query); <-time.After(100 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Errorf("%s: there is no data for %s", panel.Title, query)
				break
			}
		}
	}
}

func hasData(address, query string) bool {
	response, err := http.Get("http://" + address + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return false
	}
	defer response.Body.Close()
	var answer struct{ Data struct{ Result []any } }
	return json.NewDecoder(response.Body).Decode(&answer) == nil && len(answer.Data.Result) > 0
}
