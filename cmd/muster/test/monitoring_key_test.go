package test

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/cmd/muster/internal/rootcmd"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/pki"
	"muster/provision"
	"muster/provision/inventory"
)

// monitoringClient is the name of the certificate that Prometheus uses.
const monitoringClient = "prometheus"

// monitoredEtcd returns an inventory with its certificates. The test program stands for a server that is not musterd.
func monitoredEtcd(t *testing.T) (file string, cluster *inventory.Cluster, store *pki.Store) {
	other, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	file = filepath.Join(t.TempDir(), "muster.yaml")
	text := "cluster: prod\ncontrollers:\n  - 192.0.2.10\n  - db.example.com\nserver: {binary: " + other + "}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if cluster, _, err = inventory.Load(file, strings.NewReader(text)); err != nil {
		t.Fatal(err)
	}
	store = pki.Open(cluster.PKI.Dir, pki.Keys{})
	if _, _, err := store.Ensure(t.Context(), provision.CertificateSpec(cluster)); err != nil {
		t.Fatal(err)
	}
	return file, cluster, store
}

func runMonitoring(t *testing.T, want int, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	if code := rootcmd.Run(t.Context(), append([]string{"monitoring"}, args...),
		strings.NewReader(""), &out, &out); code != want {
		t.Fatalf("exit code %d, want %d:\n%s", code, want, &out)
	}
	return out.String()
}

func TestPrometheusGetsNoKeyOfAnEtcd(t *testing.T) {
	t.Parallel()
	file, cluster, store := monitoredEtcd(t)
	dir := filepath.Join(t.TempDir(), "monitoring")
	// These are the files and the record that 0.10.0 has left.
	pair, _, err := store.Client(t.Context(), provision.CertificateSpec(cluster), monitoringClient)
	if err != nil {
		t.Fatal(err)
	}
	files, to := pki.ExportOf(store.Trusted(), monitoringClient, pair), pki.Destination{Dir: dir + "/prod", Args: []string{"monitoring", dir}}
	if _, err := store.Export(to.Dir, files); err != nil || store.NoteCopy(t.Context(), files, to) != nil {
		t.Fatal(err)
	}

	mustContain(t, runMonitoring(t, errortext.ExitOK, dir, "-f", file), "set server.metricsAddress", "no key or value", "its job has changed")
	mustContain(t, runMonitoring(t, errortext.ExitOK, dir, "-f", file, "--yes"), "controller-0: 192.0.2.10", "controller-1: 0.0.0.0")
	runMonitoring(t, errortext.ExitOK, dir, "-f", file)
	if keys, _ := fs.Glob(os.DirFS(dir), "*/*"); len(keys) > 0 {
		t.Errorf("Prometheus gets %q", keys)
	}
	for name, want := range map[string][]string{
		"muster-targets.json":     {"192.0.2.10:2381", "db.example.com:2381"},
		"add-to-prometheus.yml":   {"\"muster-prod\"\n    file_sd_configs"},
		"prometheus-operator.yml": {"jobName: muster-prod\n  staticConfigs", "db.example.com:2381", "MusterCertificateExpires"},
		"alerts.yml":              {"MusterCertificateExpires"},
	} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		mustContain(t, string(text), want...)
	}

	for days, wantsNewRules := range map[int]bool{0: false, 300: true} {
		copies, err := store.Copies(time.Now().AddDate(0, 0, days))
		opens := slices.ContainsFunc(copies, func(c pki.Copy) bool { return c.OpensData })
		if due := slices.ContainsFunc(copies, func(c pki.Copy) bool { return c.Due }); err != nil || !opens || due != wantsNewRules {
			t.Errorf("after %d days the exports are %+v: %v", days, copies, err)
		}
	}
	if err := os.Remove(filepath.Join(cluster.PKI.Dir, "ca.crt")); err != nil {
		t.Fatal(err)
	}
	if copies, err := store.Copies(time.Now()); err != nil || slices.ContainsFunc(copies, func(c pki.Copy) bool { return c.OpensData }) {
		t.Errorf("without their CA the exports are %+v: %v", copies, err)
	}
}
