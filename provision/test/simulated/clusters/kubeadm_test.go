package clusters

import (
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/plan"
	"muster/provision/test/support/installers"
)

const localEtcd = "etcd:\n  local:\n    dataDir: /var/lib/etcd\n    imageTag: 3.9.0-0\nkind: ClusterConfiguration\n"

// kubernetesAPI serves the ConfigMap kubeadm-config.
type kubernetesAPI struct {
	down      atomic.Bool
	mu        sync.Mutex
	configMap struct {
		Metadata struct{ Annotations map[string]*string }
		Data     struct{ ClusterConfiguration string }
	}
}

func (k *kubernetesAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.down.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	if r.Method == http.MethodPatch {
		json.NewDecoder(r.Body).Decode(&k.configMap)
	}
	json.NewEncoder(w).Encode(k.configMap)
}

// reset stores localEtcd, and returns the configuration from before.
func (k *kubernetesAPI) reset() (was string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	was, k.configMap.Data.ClusterConfiguration = k.configMap.Data.ClusterConfiguration, localEtcd
	return was
}

// addControlPlane makes the first host a control-plane node.
func (a *adoptionLab) addControlPlane() *kubernetesAPI {
	api := &kubernetesAPI{}
	api.reset()
	server := httptest.NewTLSServer(api)
	a.t.Cleanup(server.Close)
	encode, admin := base64.StdEncoding.EncodeToString, a.bundle.HealthcheckClient
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	a.sh(0, fmt.Sprintf(`echo 'clusters: [{cluster: {server: %q, certificate-authority-data: %s}}]
users: [{user: {client-certificate-data: %s, client-key-data: %s}}]' >/etc/kubernetes/admin.conf
echo 'kind: Pod' >%s`, server.URL, encode(ca), encode(admin.Cert), encode(admin.Key), kube.APIServerManifest))
	return api
}

func TestKubeadmLeavesTheMemberAlone(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Kubeadm, 1)
	api := a.addControlPlane()
	a.load(stacked)
	a.mustAdopt()
	a.mustRest()
	// From here on the cluster is as an earlier release has left it.
	if config := api.reset(); strings.Contains(config, "local") || !strings.Contains(config, a.cluster.Hosts[0].ClientURL()) {
		t.Errorf("after adopt:\n%s", config)
	}
	checkup := a.doctor()
	checkup.finds(t, "cluster", "etcd.local", "muster apply")
	checkup.warnings().finds(t, "cluster", "renews the certificates", "muster certs renew --quiet -f /")

	api.down.Store(true)
	a.mustApply()
	if warnings := fmt.Sprint(a.events.texts(engine.Warning)); !strings.Contains(warnings, "was not checked") {
		t.Errorf("warnings without the API: %s", warnings)
	}
	api.down.Store(false)
	if p := a.mustPlan(); p.Len() != 1 || p.Of("")[0].Kind != plan.ConfigMap || a.mustApply().Changes != 1 {
		t.Errorf("the plan: %+v", p.Changes)
	}
	if _, err := provision.RenewCertificates(a.context(), a.cluster, a.opts, provision.Renewal{}); err != nil {
		a.fatal(err)
	}
	if c := a.doctor(); len(c.unexpected()) > 0 || len(c.Warnings) != 2 || c.Warnings[0].Code != "no-remote-backup" ||
		c.Warnings[1].Code != "no-kubernetes-keys" {
		t.Errorf("doctor: %+v %+v", c.Findings, c.Warnings)
	}
	a.undo()
	if config := api.reset(); config != localEtcd {
		t.Errorf("after adopt --undo:\n%s", config)
	}
}

func TestOldDataDoesNotStart(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Etcdadm, 1)
	a.mustAdopt()
	a.sh(0, "rmdir /var/lib/etcd/member/wal/f*.wal") // as an earlier release has left it
	a.doctor().finds(t, "controller-0", "from before the adoption", "muster apply")
	if p := a.mustPlan(); p.Len() != 1 || a.mustApply().Changes != 1 {
		t.Errorf("the plan: %+v", p.Changes)
	}
	out, err := exec.CommandContext(a.context(), a.old.Program, "--data-dir", a.hosts[0].Path("/var/lib/etcd"), "--listen-peer-urls=http://127.0.0.1:0",
		"--listen-client-urls=http://127.0.0.1:0", "--advertise-client-urls=http://127.0.0.1:0").CombinedOutput()
	if err == nil || !strings.Contains(string(out), ".wal: is a directory") {
		t.Fatalf("etcd with the old data: %v\n%s", err, out)
	}
}

func TestKubesprayRunsAgain(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Kubespray, 1)
	a.mustAdopt()
	a.sh(0, `test -L "$(grep ^ConditionPathExists /etc/systemd/system/etcd.service.d/muster.conf | cut -d '!' -f 2)"`)
	a.sh(0, "systemctl enable etcd.service")
	a.doctor().finds(t, "controller-0", "etcd.service again", "--skip-tags=etcd")
	a.mustApply()
	a.mustKeepOld()
	a.mustBeDone()
	if _, err := provision.RehearseAdoption(a.context(), a.cluster, a.opts, nil); err == nil ||
		!strings.Contains(err.Error(), "nothing to rehearse") {
		t.Errorf("a rehearsal after the adoption: %v", err)
	}
	a.undo()
}

func TestAdoptKeepsOrNamesSettings(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Kubeadm, 1, func(c *installers.Cluster) { c.ExtraSANs = []string{"store.example.net"} })
	// The member keeps running as it is: adopt reads the settings from the manifest.
	a.sh(0, `systemctl stop kubelet; cd /etc/kubernetes/manifests; old=$(cat etcd.yaml)
printf '%s    - %s\n    - %s\n    image:%s\n' "${old%    image:*}" --data-dir=/srv/etcd --listen-metrics-urls=http://0.0.0.0:2381 "${old#*image:}" >etcd.yaml`)
	etcd, err := provision.FindEtcd(a.context(), a.cluster, a.opts, "", "")
	if err != nil {
		a.fatal(err)
	}
	if c := etcd.Inventory; c.Server.DataDir != "/srv/etcd" || c.Server.MetricsAddress != "0.0.0.0" || !slices.Equal(c.PKI.ExtraSANs, a.old.ExtraSANs) {
		t.Errorf("the inventory: %+v", c)
	}
	takeover, err := provision.CheckAdoption(a.context(), a.cluster, a.opts) // an inventory without them
	if err != nil {
		a.fatal(err)
	}
	if w := takeover.Warnings; len(w) != 2 || !strings.Contains(w[0], "store.example.net") || !strings.Contains(w[1], "0.0.0.0:2381") {
		t.Errorf("the warnings: %q", w)
	}
}

func TestDoctorNamesALostImage(t *testing.T) {
	t.Parallel()
	l := newStackedLab(t, 1)
	l.mustApply()
	l.sh(0, `systemctl stop kubelet; set -- $(ps -C etcd -o pid=,args=); kill "$1"; ctr images rm "$(ctr images ls -q)"; systemctl start kubelet`)
	checkup := l.doctor()
	checkup.finds(t, "controller-0", "lost its image", "muster apply")
	if all := fmt.Sprint(checkup.Findings); strings.Contains(all, "firewall") {
		t.Errorf("doctor blames the network: %s", all)
	}
	l.mustApply()
}
