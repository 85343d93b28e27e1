package lifecycle

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/kvserver/test/support/kubeapi"
	"muster/kvserver/test/support/kubeworks"
	"muster/provision/test/support/testenv/realhost"
)

const (
	apiServer          = "kube-apiserver"
	controllerManager  = "kube-controller-manager"
	kubernetesPrograms = "/opt/programs"
	manifests          = "/etc/kubernetes/manifests"
	// startPatience is for a component on a busy machine.
	startPatience = 3 * time.Minute
)

// controlPlane is the kube-apiservers, and a controller manager beside the first one. It has no
// nodes, and only the APIs and controllers that the checks use.
type controlPlane struct {
	*life
	mu      sync.Mutex
	servers []*realhost.Host
	manager *realhost.Host
}

func (p *controlPlane) machines() []*realhost.Host {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.servers)
}

var lifeClient = apiClient()

func apiOf(m *realhost.Host) kubeworks.Server {
	return kubeworks.NewServer(lifeClient, m.Address+":6443", kubeapi.Token)
}

func (p *controlPlane) createKeys() {
	p.Must(`mkdir kubernetes; cd kubernetes
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=kube-apiserver -days 364 -keyout apiserver.key -out apiserver.crt
`)
	kubeapi.WriteKeys(p.t, p.Dir+"/kubernetes")
}

// apiServerFlags let it end without the wait for its watches.
const apiServerFlags = `--secure-port=6443
--tls-cert-file=/etc/kubernetes/pki/apiserver.crt --tls-private-key-file=/etc/kubernetes/pki/apiserver.key
--disable-admission-plugins=ServiceAccount --enable-priority-and-fairness=false --shutdown-send-retry-after=true
--runtime-config=resource.k8s.io/v1=false,autoscaling/v1=false,autoscaling/v2=false,certificates.k8s.io/v1=false`

const managerFlags = `--kubeconfig=/etc/kubernetes/controller-manager.conf --bind-address=127.0.0.1 --leader-elect=false
--tls-cert-file=/etc/kubernetes/pki/apiserver.crt --tls-private-key-file=/etc/kubernetes/pki/apiserver.key
--controllers=deployment,replicaset,endpointslice,job`

// start installs kube-apiservers, and waits until they are ready.
func (p *controlPlane) start(machines ...*realhost.Host) {
	urls := func(port string) (all []string) {
		for _, m := range p.controllers {
			all = append(all, "https://"+net.JoinHostPort(p.clientAddress(m), port))
		}
		return all
	}
	stores := []string{"--etcd-servers=" + strings.Join(urls("2379"), ",")}
	if p.stacked {
		stores = []string{"--etcd-servers=https://127.0.0.1:2379"}
	}
	if p.events {
		stores = append(stores, "--etcd-servers-overrides=/events#"+strings.Join(urls("3379"), ";"))
	}
	for _, m := range machines {
		p.Must(`cp kubernetes/* "$1"`, m.Path("/etc/kubernetes/pki"))
		p.run(m, apiServer, slices.Concat(kubeapi.HostFlags(m.Address, "/etc/kubernetes/pki"), stores, strings.Fields(apiServerFlags)))
	}
	for _, m := range machines {
		p.awaitReady(m)
	}
	p.mu.Lock()
	p.servers = append(p.servers, machines...)
	p.mu.Unlock()
	p.placeManager()
}

// stop takes the control plane off a machine.
func (p *controlPlane) stop(m *realhost.Host) {
	p.mu.Lock()
	p.servers = slices.DeleteFunc(p.servers, func(other *realhost.Host) bool { return other == m })
	p.mu.Unlock()
	m.Must("rm -rf " + manifests + "/kube-*")
	p.within(startPatience, func() error {
		_, err := m.Run("! pgrep -a '^kube-'")
		return err
	})
	p.placeManager()
}

func (p *controlPlane) placeManager() {
	if all := p.machines(); !slices.Contains(all, p.manager) {
		p.manager = all[0]
		p.manager.Write("/etc/kubernetes/controller-manager.conf", kubeapi.Kubeconfig(p.manager.Address+":6443"))
		p.run(p.manager, controllerManager, strings.Fields(managerFlags))
	}
}

func (p *controlPlane) awaitReady(m *realhost.Host) {
	p.within(startPatience, func() error { return kubeapi.Ready(lifeClient, m.Address+":6443") })
}

// componentPod takes the program from the machine, which saves the import of an image. GOGC is as in kubeapi.Unit.
const componentPod = `apiVersion: v1
kind: Pod
metadata:
  labels:
    component: %[2]s
    tier: control-plane
  name: %[2]s
  namespace: kube-system
spec:
  containers:
  - command:
    - %[2]s
    - %[3]s
    env:
    - {name: GOGC, value: "400"}
    - {name: PATH, value: %[1]s}
    image: localhost:1/pause:sandbox
    name: %[2]s
    volumeMounts:
    - {name: programs, mountPath: %[1]s, readOnly: true}
    - {name: files, mountPath: /etc/kubernetes, readOnly: true}
  hostNetwork: true
  priorityClassName: system-node-critical
  volumes:
  - {name: programs, hostPath: {path: %[1]s}}
  - {name: files, hostPath: {path: /etc/kubernetes}}
`

func unitFile(component string) string { return "/etc/systemd/system/" + component + ".service" }

func (p *controlPlane) run(m *realhost.Host, component string, flags []string) {
	if p.pods {
		m.Write("/etc/kubernetes/next", fmt.Sprintf(componentPod, kubernetesPrograms, component, strings.Join(flags, "\n    - ")))
		m.Must("mv /etc/kubernetes/next " + manifests + "/" + component + ".yaml")
		return
	}
	m.Write(unitFile(component), kubeapi.Unit(kubernetesPrograms+"/"+component, flags))
	m.Must("systemctl enable --now " + component)
}

// changeUnit gives flags of a kube-apiserver new values, and restarts it. It returns false if the unit has these values.
func (p *controlPlane) changeUnit(m *realhost.Host, values map[string]string) bool {
	if len(values) == 0 {
		return false
	}
	before, err := os.ReadFile(m.Path(unitFile(apiServer)))
	p.check(err)
	text := string(before)
	for flag, value := range values {
		text = regexp.MustCompile(flag+`=\S+`).ReplaceAllLiteralString(text, flag+"="+value)
	}
	if text == string(before) {
		return false
	}
	p.logf("the unit on %s gets %v", m.Name, values)
	m.Write(unitFile(apiServer), text)
	m.Must("systemctl daemon-reload; systemctl restart " + apiServer)
	p.awaitReady(m)
	return true
}
