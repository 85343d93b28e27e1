package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

const accountDefinition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: accounts.muster.example}
spec:
  group: muster.example
  scope: Namespaced
  names: {plural: accounts, kind: Account}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
`

const bankObjects = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: web}]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: public}
spec: {type: NodePort, ports: [{port: 80, nodePort: 30080}]}
---
apiVersion: muster.example/v1
kind: Account
metadata: {name: savings}
`

// ownedSecret belongs to the custom resource. It is encrypted in the store.
const ownedSecret = `apiVersion: v1
kind: Secret
metadata:
  name: db
  ownerReferences: [{apiVersion: muster.example/v1, kind: Account, name: savings, uid: %s}]
stringData: {password: secret}
`

// TestRestoreNamespace deletes a namespace, and then a Deployment, and brings each back while a
// controller manager runs and a client writes elsewhere.
func TestRestoreNamespace(t *testing.T) {
	for _, name := range []string{"musterd", "etcd"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStore(t, name)
			a := startAPIServer(t, s)
			kubectl := a.startControllerManager(t)
			kubectl(accountDefinition, "create -f -")
			kubectl("", "wait --for=condition=Established crd/accounts.muster.example")
			kubectl("", "create secret generic bystander") // shows that the encryption key is still in use
			a.makeNamespace(t, "bank")
			kubectl(bankObjects, "-n bank create -f -")
			kubectl(fmt.Sprintf(ownedSecret, kubectl("", "-n bank get account savings -o jsonpath={.metadata.uid}")), "-n bank create -f -")
			objects := func() map[string]string {
				const format = `jsonpath={range .items[*]}{.kind}/{.metadata.name}={.metadata.uid}{.metadata.deletionTimestamp}{.spec.clusterIP}{.data.password}{"\n"}{end}`
				out := kubectl("", "-n bank get deployments,replicasets,pods,services,endpoints,endpointslices,secrets,configmaps,serviceaccounts,accounts -o", format) +
					kubectl("", "get namespaces --field-selector metadata.name=bank -o", format)
				found := map[string]string{}
				for line := range strings.FieldsSeq(out) {
					name, identity, _ := strings.Cut(line, "=")
					found[name] = identity
				}
				return found
			}
			var want map[string]string
			poll(t, time.Second, 3*time.Minute, "the objects of the controllers", func() error {
				// Beside the six that were created: a ReplicaSet, three Pods, Endpoints, an
				// EndpointSlice, a ServiceAccount and a ConfigMap.
				if want = objects(); len(want) != 14 {
					return fmt.Errorf("%d objects: %v", len(want), want)
				}
				return nil
			})
			saved := s.path("saved.db")
			s.muster("backup", saved)
			stopWriting := a.writeElsewhere(t)

			kubectl("", "delete namespace bank --timeout=3m")
			kubectl("", "create service nodeport other --tcp 80 --node-port 30080")
			delete(want, "Service/public")
			out := s.muster("restore", saved, "--namespace", "bank", "--yes", "-o", "json")
			t.Log(out)
			if !strings.Contains(out, "its node port 30080 now belongs to /registry/services/specs/default/other") {
				t.Error("the Service whose port was given away is not named")
			}
			stay := func(want map[string]string, duration time.Duration) {
				t.Helper()
				for end := time.Now().Add(duration); time.Now().Before(end); waitFor(t.Context(), 10*time.Second) {
					if diff := gocmp.Diff(want, objects()); diff != "" {
						t.Fatalf("the objects differ (-before +now):\n%s", diff)
					}
				}
			}
			stay(want, 2*time.Minute+10*time.Second)
			t.Logf("after two minutes: %v", want)
			kubectl("", "get ipaddress "+kubectl("", "-n bank get service web -o jsonpath={.spec.clusterIP}"))

			// The garbage collector remembers this deletion. In a namespace that exists, the
			// ReplicaSet creates new Pods.
			kubectl("", "-n bank delete deployment web")
			poll(t, time.Second, time.Minute, "the Pods are collected", func() error {
				if left := kubectl("", "-n bank get replicasets,pods -o name"); left != "" {
					return fmt.Errorf("left are %s", left)
				}
				return nil
			})
			t.Log(s.muster("restore", saved, "--prefix", "/registry/deployments/bank/", "--prefix", "/registry/replicasets/bank/", "--prefix", "/registry/pods/bank/", "--yes"))
			poll(t, time.Second, time.Minute, "the new Pods", func() error {
				now := objects()
				if len(now) == len(want) {
					maps.DeleteFunc(want, func(name, _ string) bool { return strings.HasPrefix(name, "Pod/") })
					for name, identity := range now {
						if strings.HasPrefix(name, "Pod/") {
							want[name] = identity
						}
					}
				}
				if !maps.Equal(want, now) {
					return fmt.Errorf("-before +now:\n%s", gocmp.Diff(want, now))
				}
				return nil
			})
			stay(want, 20*time.Second)
			stopWriting()
		})
	}
}

// startControllerManager returns a function that runs kubectl with an input, the words of a text
// and further arguments.
func (a *apiserver) startControllerManager(t *testing.T) func(input, words string, args ...string) string {
	t.Helper()
	config := a.store.path("admin.kubeconfig")
	err := clientcmd.WriteToFile(clientcmdapi.Config{
		Clusters:  map[string]*clientcmdapi.Cluster{"test": {Server: a.config.Host, InsecureSkipTLSVerify: true}},
		AuthInfos: map[string]*clientcmdapi.AuthInfo{"test": {Token: token}},
		Contexts:  map[string]*clientcmdapi.Context{"test": {Cluster: "test", AuthInfo: "test"}}, CurrentContext: "test",
	}, config)
	if err != nil {
		t.Fatal(err)
	}
	manager := start(t, exec.Command(filepath.Join(programs, "kube-controller-manager"), "--kubeconfig="+config, "--leader-elect=false", "--secure-port=0",
		"--root-ca-file="+a.store.path("certificates/apiserver.crt")), a.store.path("kube-controller-manager.log"), syscall.SIGTERM)
	return func(input, words string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), filepath.Join(programs, "kubectl"), append(strings.Fields(words), args...)...)
		var diagnostics strings.Builder
		cmd.Env, cmd.Stdin, cmd.Stderr = []string{"KUBECONFIG=" + config, "HOME=" + a.store.dir}, strings.NewReader(input), &diagnostics
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("kubectl %s: %v\n%s\nthe controller manager says:\n%s", words, err, diagnostics.String(), manager.tail())
		}
		return string(out)
	}
}

// writeElsewhere creates ConfigMaps until the function that it returns is called. That function
// verifies that no request has failed, and that all of them exist.
func (a *apiserver) writeElsewhere(t *testing.T) func() {
	t.Helper()
	a.makeNamespace(t, "elsewhere")
	client, written := a.clients.CoreV1().ConfigMaps("elsewhere"), 0
	running, stop := context.WithCancel(t.Context())
	var writer errgroup.Group
	writer.Go(func() error {
		for ; running.Err() == nil; waitFor(running, 50*time.Millisecond) {
			object := configMap("written-"+strconv.Itoa(written), nil)
			object.Labels = map[string]string{"written": "yes"}
			if _, err := client.Create(t.Context(), object, metav1.CreateOptions{}); err != nil {
				return err
			}
			written++
		}
		return nil
	})
	return func() {
		t.Helper()
		stop()
		if err := writer.Wait(); err != nil {
			t.Fatalf("the client that writes elsewhere: %v", err)
		}
		list, err := client.List(t.Context(), metav1.ListOptions{LabelSelector: "written=yes"})
		if err != nil || len(list.Items) != written {
			t.Fatalf("%d of %d ConfigMaps exist: %v", len(list.Items), written, err)
		}
		t.Logf("another client has written %d ConfigMaps without an error, and all exist", written)
	}
}
