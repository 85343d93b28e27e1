package kubernetes

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// restoresNamespace deletes a namespace with running Pods, and brings it back as docs/restore.md says.
// The control plane keeps running, and a write after the snapshot survives.
func (m *machines) restoresNamespace(t *testing.T) {
	m = m.in(t)
	node := m.names[0]
	const kubectl = "kubectl --kubeconfig /etc/kubernetes/admin.conf -n bank "
	awaitPods := func(replicas int) {
		t.Helper()
		eventually(t, podsDelay, "the Pods of the namespace", func() error {
			// A restored status says nothing about the containers, so they are counted, too.
			ready, err := m.on(node, kubectl+"get deployment web -o jsonpath='{.status.readyReplicas}'")
			if running := m.containersOf("bank"); err == nil && (ready != fmt.Sprint(replicas) || running != replicas) {
				err = fmt.Errorf("%q are ready and %d are running, want %d", ready, running, replicas)
			}
			return err
		})
	}
	objects := func() string {
		return m.mustOn(node, kubectl+"get namespace/bank deployment/web service/web secret/login "+
			`-o jsonpath='{range .items[*]}{.kind} {.metadata.uid} {.metadata.deletionTimestamp} {.spec.clusterIP} {.data}{"\n"}{end}'`)
	}
	controlPlane := func() (processes string) {
		for _, name := range m.names {
			processes += m.mustOn(name, "pgrep -x 'etcd|kube-apiserver'")
		}
		return processes
	}

	m.mustOn(node, "set -e\n"+kubectl+"create namespace bank\n"+kubectl+"create secret generic login --from-literal=password=kept\n"+
		kubectl+"create service clusterip web --tcp 80\n"+kubectl+"apply -f - <<'END'\n"+fmt.Sprintf(deployment, "web")+"END")
	awaitPods(3)
	before, processes := objects(), controlPlane()
	m.types(2*time.Minute, "muster backup bank.db")

	m.mustOn(node, kubectl+"delete namespace bank --timeout 3m")
	eventually(t, podsDelay, "the end of the Pods", func() error {
		if m.containersOf("bank") > 0 {
			return errors.New("containers are still running")
		}
		return nil
	})
	m.mustOn(node, kubectl+"-n default create configmap after-the-deletion")
	t.Log(m.types(5*time.Minute, "muster restore bank.db --namespace bank --yes 2>&1"))

	awaitPods(3)
	// The controllers must have seen the restored objects, or they would not scale them.
	m.mustOn(node, kubectl+"scale deployment web --replicas 4")
	awaitPods(4)
	if after := objects(); after != before {
		t.Errorf("the namespace contains\n%swant\n%s", after, before)
	}
	address := m.mustOn(node, kubectl+"get service web -o jsonpath='{.spec.clusterIP}'")
	eventually(t, podsDelay, "the reservation of the Service's address", func() error {
		_, err := m.on(node, kubectl+"get ipaddress "+address)
		return err
	})
	m.mustOn(node, kubectl+"-n default get configmap after-the-deletion")
	if after := controlPlane(); after != processes {
		t.Errorf("the members and kube-apiservers are the processes %q, were %q", after, processes)
	}
	m.mustOn(node, kubectl+"delete namespace bank --timeout 3m")
	m.healthy()
}

// containersOf counts the running containers of a namespace on all machines, without the sandboxes.
func (m *machines) containersOf(namespace string) (running int) {
	m.t.Helper()
	filter := `labels."io.kubernetes.pod.namespace"==` + namespace + `,labels."io.cri-containerd.kind"==container`
	for _, name := range m.names {
		tasks := m.mustOn(name, "ctr -n k8s.io tasks list | grep RUNNING")
		for id := range strings.FieldsSeq(m.mustOn(name, "ctr -n k8s.io containers list -q '"+filter+"'")) {
			running += strings.Count(tasks, id)
		}
	}
	return running
}
