package clusters

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/internal/cluster/converge"
)

const (
	harmful     = "server: {flags: {snapshot-count: \"20000\"}}\n"
	membersUnit = "/etc/systemd/system/musterd.service"
)

// failsBeside starts a kube-apiserver that has no store while the member of a host has the harmful flag.
func (a apiServer) failsBeside(host int) {
	a.t.Helper()
	a.failsWhile(func() bool { return a.hasHarmfulFlag(host) })
}

func (a apiServer) failsWhile(hasNoStore func() bool) {
	a.t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if hasNoStore() {
			http.Error(w, "[-]etcd failed: reason withheld", http.StatusInternalServerError)
		}
	}))
	a.t.Cleanup(server.Close)
	var urls []string
	for _, h := range a.cluster.Hosts {
		urls = append(urls, h.ClientURL())
	}
	a.usesDelivered(urls...)
	command, err := os.ReadFile(a.hosts[a.host].Path("/proc/7/cmdline"))
	if err != nil {
		a.t.Fatal(err)
	}
	port := fmt.Sprint("--secure-port=", server.Listener.Addr().(*net.TCPAddr).Port)
	a.write("cmdline", strings.Replace(string(command), "--secure-port=0", port, 1))
	a.opts.ReadyTimeout = 8 * time.Second // muster waits five times as long for a kube-apiserver
}

func (a apiServer) hasHarmfulFlag(host int) bool {
	unit, _ := os.ReadFile(a.hosts[host].Path(membersUnit)) // it is missing only before the installation
	return strings.Contains(string(unit), "20000")
}

func TestApplyFailsIfItHasTakenKubernetesDown(t *testing.T) {
	t.Parallel()
	a := apiServer{newLab(t, 2), 1}
	a.describe("", "")
	a.mustApply()
	a.failsBeside(0)
	a.describe("", harmful)
	a.mustFail("KUBERNETES IS DOWN: it worked before", "cp: its check of etcd fails", "run muster status")

	a.describe("", harmful+"quota: 3GiB\n")
	if report := a.mustApply(); report.Changes == 0 {
		t.Error("a run that finds Kubernetes down has not made its changes")
	}
}

func TestOtherCommandsFailIfTheyHaveTakenKubernetesDown(t *testing.T) {
	t.Parallel()
	a := apiServer{newLab(t, 2), 1}
	a.describe("", "")
	a.mustApply()
	var isDown atomic.Bool
	a.failsWhile(isDown.Load)
	a.atStep("verify", func() { isDown.Store(true) })
	_, err := provision.RenewCertificates(a.context(), a.cluster, a.opts, provision.Renewal{All: true})
	if err == nil || !strings.Contains(err.Error(), "KUBERNETES IS DOWN") {
		t.Errorf("certs renew has ended with: %v", err)
	}
}

// The leader is restarted last, and the others in their order. So the third host is never the first.
func TestApplyTakesBackWhatCostsAKubeAPIServer(t *testing.T) {
	t.Parallel()
	a := apiServer{newLab(t, 3), 2}
	machine := a.hosts[a.host]
	api := fmt.Sprintf("kubernetes: {apiservers: [{name: %s, address: 127.0.0.1, ssh: {port: %d, hostKey: %q}}]}\n",
		machine.Name(), machine.Ports().SSH, machine.Fingerprint())
	a.load(api)
	a.mustApply()
	a.failsBeside(a.host)
	a.load(api + harmful)
	_, err := a.apply()
	var back *converge.RolledBackError
	if !errors.As(err, &back) || back.Host != machine.Name() || !back.Healthy || a.hasHarmfulFlag(a.host) {
		t.Fatalf("the member was not rolled back: %v", err)
	}
	if !a.hasHarmfulFlag(0) && !a.hasHarmfulFlag(1) {
		t.Error("an earlier host has lost its change, too")
	}
	if text := err.Error(); !strings.Contains(text, "its check of etcd fails") || !strings.Contains(text, "rolled back and is running;") {
		t.Errorf("the error is: %v", err)
	}
}
