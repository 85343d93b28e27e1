package kubernetes

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"
)

// controllers are the parts of the control plane that make Pods out of Deployments.
var controllers = []string{"kube-controller-manager", "kube-scheduler"}

// startControllers starts them on every machine, as kubeadm does. One of each leads.
func (m *machines) startControllers() {
	m.t.Helper()
	for _, program := range controllers {
		archive, inside := filepath.Join(m.t.TempDir(), program+".tar"), "usr/local/bin/"+program
		if err := writeImage(archive, "registry.k8s.io/"+program+":"+kubernetesVersion,
			map[string]string{inside: filepath.Join(programs, program)}, "/"+inside); err != nil {
			m.t.Fatal(err)
		}
		for _, name := range m.names {
			m.load(name, archive)
			m.mustOn(name, "kubeadm init phase control-plane "+strings.TrimPrefix(program, "kube-")+" --config kubeadm.yaml")
		}
	}
	m.deploys("first")
}

// deployment has a Pod on any machine. The machines have no network for Pods, so that their
// nodes never become ready.
const deployment = `apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  replicas: 3
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec:
      hostNetwork: true
      terminationGracePeriodSeconds: 0
      tolerations: [{operator: Exists}]
      containers: [{name: pause, image: "` + pause + `"}]
`

// deploys creates a Deployment, waits until its Pods run, and deletes it.
func (m *machines) deploys(name string) {
	m.t.Helper()
	const kubectl = "kubectl --kubeconfig /etc/kubernetes/admin.conf -n default "
	began := time.Now()
	eventually(m.t, podsDelay, "create the Deployment "+name, func() error {
		_, err := m.on(m.names[0], kubectl+"apply -f - <<'END'\n"+fmt.Sprintf(deployment, name)+"END")
		return err
	})
	eventually(m.t, podsDelay, "the Pods of "+name, func() error {
		ready, err := m.on(m.names[0], kubectl+"get deployment "+name+" -o jsonpath='{.status.readyReplicas}'")
		if err == nil && ready != "3" {
			err = fmt.Errorf("%q of 3 are ready", ready)
		}
		return err
	})
	m.t.Logf("the Pods of a Deployment run after %.1fs", time.Since(began).Seconds())
	m.mustOn(m.names[0], kubectl+"delete deployment "+name+" --wait=false")
}
