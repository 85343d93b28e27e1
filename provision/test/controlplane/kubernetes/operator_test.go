package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"muster/provision/test/controlplane/kubernetes/manual"
)

// operatorModule contains the CRDs of the Prometheus Operator. go.mod does not require it, because no code of it is used.
const operatorModule = "github.com/prometheus-operator/prometheus-operator@v0.96.0"

// moduleDir downloads a module unless it is in the cache, and returns its directory.
func moduleDir(module string) (string, error) {
	out, err := exec.Command("go", "mod", "download", "-json", module).Output()
	if err != nil {
		return "", fmt.Errorf("download %s: %w\n%s", module, err, out)
	}
	var downloaded struct{ Dir string }
	err = json.Unmarshal(out, &downloaded)
	return downloaded.Dir, err
}

// operatorCRDs is the directory into which prepare copies the CRDs.
func operatorCRDs() string { return filepath.Join(programs, "operator-crds") }

func fetchOperatorCRDs() error {
	dir, err := moduleDir(operatorModule)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(operatorCRDs()); err != nil {
		return err
	}
	return os.CopyFS(operatorCRDs(), os.DirFS(filepath.Join(dir, "example", "prometheus-operator-crd")))
}

// shell runs a script in the directory of the store, with a kubectl for the kube-apiserver.
func (a *apiserver) shell(t *testing.T, script string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.WaitDelay = a.Dir, time.Second
	cmd.Env = append(os.Environ(), "HOME="+a.Dir, "KUBECONFIG="+a.store.path("kubeconfig"), "PATH="+programs+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (a *apiserver) mustShell(t *testing.T, script string) string {
	t.Helper()
	out, err := a.shell(t, script)
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// TestPrometheusOperator follows docs/monitoring.md for a cluster with musterd and one with etcd.
func TestPrometheusOperator(t *testing.T) {
	a := startAPIServer(t, startStore(t, "musterd"))
	a.makeNamespace(t, "monitoring")
	for _, kind := range []string{"scrapeconfigs", "prometheusrules"} {
		crd := filepath.Join(operatorCRDs(), "monitoring.coreos.com_"+kind+".yaml")
		a.mustShell(t, fmt.Sprintf("kubectl create -f %q; kubectl wait --for condition=Established --timeout 2m -f %[1]q", crd))
	}
	// The name is too long for the value of a label once it has a prefix, and YAML would read it as a number.
	// monitoring contacts no host, so the cluster only needs a CA.
	other := strings.Repeat("7", 63)
	a.mustShell(t, fmt.Sprintf(`cp -a hosts/practice-pki other-pki; cat >other.yaml <<END
cluster: %q
controllers: [{name: "1", address: 127.0.0.1}]
pki: {dir: other-pki}
server: {binary: %q, metricsAddress: 0.0.0.0}
END`, other, filepath.Join(programs, "etcd")))

	steps := manual.Read(t, "../../../../docs/monitoring.md").Below("With the Prometheus Operator", "sh")
	const both = "muster -f hosts/inventory.yaml -f other.yaml monitoring"
	steps = strings.NewReplacer("prod", "practice", "muster monitoring", both).Replace(steps)
	t.Log(a.mustShell(t, steps))
	const manifests, apply = "monitoring/prometheus-operator.yml", "kubectl -n monitoring apply --validate=strict -f "
	a.mustShell(t, apply+manifests)
	// An administrator repeats the commands after each renewal.
	t.Log(a.mustShell(t, steps))

	selected := a.mustShell(t, "kubectl -n monitoring get scrapeconfigs,prometheusrules -l release=stack -o name\n"+
		"kubectl -n monitoring get configmaps -l grafana_dashboard=1 -o name")
	want := "scrapeconfig.monitoring.coreos.com/muster-" + other + "\nscrapeconfig.monitoring.coreos.com/muster-practice\n" +
		"prometheusrule.monitoring.coreos.com/muster\nconfigmap/muster-dashboard\n"
	if selected != want {
		t.Errorf("the selectors of the chart find\n%swant\n%s", selected, want)
	}
	if text := a.mustShell(t, "cat "+manifests); strings.Contains(text, "PRIVATE KEY") {
		t.Error("the manifests contain a key")
	}
	a.scrapes(t, "muster-practice")

	for field, misspelt := range map[string]string{"keySecret": "keySecrets", "annotations": "annotation"} {
		out, err := a.shell(t, fmt.Sprintf("sed 's/ %s:/ %s:/' %s | %s-", field, misspelt, manifests, apply))
		if err == nil || !strings.Contains(out, "unknown field") || !strings.Contains(out, "."+misspelt+`"`) {
			t.Errorf("the field %s is not rejected: %v\n%s", misspelt, err, out)
		}
	}
}

// scrapes reads the metrics of each member with only what the ScrapeConfig and its Secret contain.
func (a *apiserver) scrapes(t *testing.T, name string) {
	t.Helper()
	var config struct {
		Spec struct {
			Scheme    string
			TLSConfig struct {
				CA, Cert  struct{ Secret corev1.SecretKeySelector }
				KeySecret corev1.SecretKeySelector
			}
			StaticConfigs []struct{ Targets []string }
		}
	}
	if err := json.Unmarshal([]byte(a.mustShell(t, "kubectl -n monitoring get scrapeconfig -o json "+name)), &config); err != nil {
		t.Fatal(err)
	}
	read := func(from corev1.SecretKeySelector) []byte {
		secret, err := a.clients.CoreV1().Secrets("monitoring").Get(t.Context(), from.Name, metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return secret.Data[from.Key]
	}
	spec := config.Spec
	client, err := rest.HTTPClientFor(&rest.Config{Timeout: time.Minute, TLSClientConfig: rest.TLSClientConfig{
		CAData: read(spec.TLSConfig.CA.Secret), CertData: read(spec.TLSConfig.Cert.Secret), KeyData: read(spec.TLSConfig.KeySecret),
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.CloseIdleConnections()
	var endpoints []string
	for _, static := range spec.StaticConfigs {
		endpoints = append(endpoints, strings.ToLower(spec.Scheme)+"://"+static.Targets[0])
	}
	if leaders := sum(t, scrape(t, client, endpoints), "etcd_server_has_leader"); leaders != 3 {
		t.Errorf("%g of the targets %v report a leader, want 3", leaders, endpoints)
	}
}
