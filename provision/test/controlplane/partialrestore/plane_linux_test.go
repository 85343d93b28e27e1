package partialrestore

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"muster/kvserver/test/support/kubeapi"
	"muster/kvserver/test/support/kubeworks"
	"muster/kvserver/test/support/loopback"
)

// setup says how a kube-apiserver stores objects.
type setup struct {
	name, prefix, encrypted string
	cbor, rotated           bool
}

// plane is a control plane without a kubelet, whose store is on a simulated host.
type plane struct {
	setup
	t         *testing.T
	dir, etcd string
	server    *kubeapi.Process
	request   kubeworks.Server
	checker   kubeworks.Checker
	stop      []func()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually polls slowly, because the controllers need the processors.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(4 * time.Minute); !holds(); <-time.After(time.Second) {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain for %s", what)
		}
	}
}

func startPlane(t *testing.T, s setup) *plane {
	p := &plane{setup: s, t: t, dir: t.TempDir()}
	p.start(filepath.Join(*programs, "muster"), syscall.SIGINT, "practice --hosts 1 --dir "+filepath.Join(p.dir, "hosts"))
	var inventory []byte
	eventually(t, "the simulated host", func() bool {
		inventory, _ = os.ReadFile(filepath.Join(p.dir, "hosts/inventory.yaml"))
		return len(inventory) > 0
	})
	p.write("hosts/inventory.yaml", string(inventory)+"backup: {to: /var/lib/store, every: 1s}\n")
	p.muster(t, "exec -- install -d -m 777 /var/lib/store")
	p.muster(t, "apply --yes")
	p.muster(t, "certs export --for kube-apiserver client")
	p.etcd = regexp.MustCompile(`https://\S+`).FindString(p.muster(t, "kubeadm config"))
	p.server = kubeapi.New(t, *kubernetes, p.dir, loopback.Address(t))
	p.server.Log = filepath.Join(*logs, p.name+"-kube-apiserver.log")
	os.Remove(p.server.Log)
	p.request = kubeworks.NewServer(kubeapi.Client(2*time.Minute), p.server.Address, kubeapi.Token)
	p.checker = kubeworks.Checker{Pod: runningPod, Patience: 2 * time.Minute}
	p.restart("first")
	p.startControllers()
	for _, policy := range []string{"Delete", "Retain"} {
		p.create(t, "/apis/storage.k8s.io/v1/storageclasses", `{metadata: {name: %s}, provisioner: kubernetes.io/host-path, reclaimPolicy: %s}`, strings.ToLower(policy), policy)
	}
	p.create(t, "/api/v1/namespaces/default/secrets", `{metadata: {name: bystander}}`)
	p.create(t, "/api/v1/nodes", `{metadata: {name: node}}`)
	go p.playKubelet()
	return p
}

func (p *plane) write(name, content string) {
	check(p.t, os.WriteFile(filepath.Join(p.dir, name), []byte(content), 0o600))
}

func (p *plane) start(program string, signal syscall.Signal, args string) (stop func()) {
	log, err := os.Create(filepath.Join(*logs, p.name+"-"+filepath.Base(program)+".log"))
	check(p.t, err)
	defer log.Close()
	cmd := exec.Command(program, strings.Fields(args)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = p.dir, log, log, &syscall.SysProcAttr{Pdeathsig: signal}
	check(p.t, cmd.Start())
	stop = sync.OnceFunc(func() { cmd.Process.Signal(signal); cmd.Wait() })
	p.t.Cleanup(stop)
	return stop
}

// restart stops the control plane, and starts a kube-apiserver with these encryption keys.
func (p *plane) restart(keys ...string) {
	for _, stop := range p.stop {
		stop()
	}
	p.server.Stop(os.Kill)
	args := fmt.Sprintf(`--advertise-address %s --etcd-servers %s --etcd-prefix %s --feature-gates CBORServingAndStorage=%t
		--etcd-cafile client/ca.crt --etcd-certfile client/apiserver-etcd-client.crt --etcd-keyfile client/apiserver-etcd-client.key
		--endpoint-reconciler-type none`, loopback.Host(), p.etcd, p.prefix, p.cbor)
	if p.encrypted != "" {
		for i, name := range keys {
			keys[i] = fmt.Sprintf("{name: %s, secret: %q}", name, base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%32s", name)))
		}
		p.write("encryption", fmt.Sprintf("apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources: [{resources: [%q], providers: [{aesgcm: {keys: [%s]}}]}]", p.encrypted, strings.Join(keys, ", ")))
		args += " --encryption-provider-config encryption"
	}
	p.server.Start(p.t, strings.Fields(args)...)
}

func (p *plane) startControllers() {
	p.stop = append(p.stop, p.start(filepath.Join(*kubernetes, "kube-controller-manager"), syscall.SIGKILL,
		`--kubeconfig kubeconfig --leader-elect=false --secure-port 0 --kube-api-qps 500 --kube-api-burst 500 -v 2 --flex-volume-plugin-dir flex
		--controllers *,-nodelifecycle --enable-hostpath-provisioner --root-ca-file serving/apiserver.crt
		--service-account-private-key-file `+kubeapi.AccountKey))
	p.settle()
}

// rotate replaces the encryption key of the Secrets in the order that Kubernetes documents.
func (p *plane) rotate() {
	p.restart("second", "first")
	for _, secret := range p.list(p.t, "/api/v1/secrets") {
		p.must(p.t, http.MethodPatch, path(secret.Metadata.Namespace, "secrets")+"/"+secret.Metadata.Name, `{"metadata":{"labels":{"key":"second"}}}`)
	}
	p.restart("second")
	p.startControllers()
}

// settle returns when the controllers have done work that was queued after all earlier work.
func (p *plane) settle() {
	p.create(p.t, namespaces, `{metadata: {name: marker}}`)
	p.create(p.t, path("marker", "secrets"), `{metadata: {name: orphan, ownerReferences: [{apiVersion: v1, kind: Secret, name: gone, uid: gone}]}}`)
	eventually(p.t, "the garbage collector", func() bool {
		p.list(p.t, "/api/v1/secrets") // an unreadable Secret stops the collector
		return !p.exists(path("marker", "secrets") + "/orphan")
	})
	p.must(p.t, http.MethodDelete, namespaces+"/marker", "")
	eventually(p.t, "the namespace controller", func() bool { return !p.exists(namespaces + "/marker") })
}

// shell runs a command line as a user pastes it.
func (p *plane) shell(t *testing.T, line string) (stdout, stderr string, code int) {
	cmd := exec.CommandContext(t.Context(), "bash", "-c", line)
	var out, diagnostics bytes.Buffer
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, &out, &diagnostics
	cmd.Env = append(os.Environ(), "HOME="+p.dir, "PATH="+*programs+":"+os.Getenv("PATH"))
	cmd.Run()
	return out.String(), diagnostics.String(), cmd.ProcessState.ExitCode()
}

const musterCommand = "muster -f hosts/inventory.yaml "

func (p *plane) muster(t *testing.T, args string) string {
	t.Helper()
	stdout, stderr, code := p.shell(t, musterCommand+args)
	if code != 0 {
		t.Fatalf("muster %s:\n%s%s", args, stdout, stderr)
	}
	return stdout
}

// runningPod has the fields of a Pod that playKubelet makes ready.
const runningPod = "nodeName: node, terminationGracePeriodSeconds: 0, containers: [{name: c, image: none}]"

// playKubelet reports the Pods of the node as ready. It repeats what fails.
func (p *plane) playKubelet() {
	for n := 1; p.t.Context().Err() == nil; <-time.After(500 * time.Millisecond) {
		var pending struct{ Items []object }
		text, _ := p.request(http.MethodGet, "/api/v1/pods?fieldSelector=spec.nodeName%3Dnode,status.phase%3DPending", "")
		json.Unmarshal(text, &pending)
		for _, pod := range pending.Items {
			n++
			p.request(http.MethodPatch, path(pod.Metadata.Namespace, "pods")+"/"+pod.Metadata.Name+"/status",
				fmt.Sprintf(`{"status":{"phase":"Running","podIP":"10.1.%d.%d","conditions":[{"type":"Ready","status":"True"}]}}`, n/256, n%256))
		}
	}
}

// works waits for the controllers, and checks that Kubernetes works.
func (p *plane) works() {
	p.t.Helper()
	p.settle()
	check(p.t, p.checker.Check([]kubeworks.Server{p.request}, func(below string) ([]string, error) {
		return strings.Fields(p.muster(p.t, "ctl -- get --prefix --keys-only --command-timeout 1m --dial-timeout 1m "+p.prefix+below)), nil
	}))
}

func (p *plane) exists(path string) bool {
	_, err := p.request(http.MethodGet, path, "")
	return err == nil
}

func (p *plane) must(t *testing.T, method, path, body string) []byte {
	t.Helper()
	text, err := p.request(method, path, body)
	check(t, err)
	return text
}

// object has the fields of all kinds that the test reads.
type object struct {
	Metadata struct {
		Name, Namespace, UID, DeletionTimestamp string
		OwnerReferences                         []struct{ UID string }
	}
	Spec struct {
		ClusterIP string
		Ports     []struct{ NodePort int }
		HostPath  struct{ Path string }
		ClaimRef  struct{ UID string }
	}
	Data   struct{ Password string }
	Status struct{ Phase string }
}

// create returns the object that already has the name, if there is one.
func (p *plane) create(t *testing.T, path, format string, args ...any) (o object) {
	t.Helper()
	body := fmt.Sprintf(format, args...)
	text, err := p.request(http.MethodGet, path+"/"+regexp.MustCompile(`name: ([\w.-]+)`).FindStringSubmatch(body)[1], "")
	if err != nil {
		text = p.must(t, http.MethodPost, path, "---\n"+body)
	}
	check(t, json.Unmarshal(text, &o))
	return o
}

func (p *plane) list(t *testing.T, path string) []object {
	t.Helper()
	text, err := p.request(http.MethodGet, path, "")
	if err != nil && strings.Contains(err.Error(), "404 Not Found") {
		return nil
	} else if err != nil {
		t.Fatalf("a resource cannot be listed: %v", err)
	}
	var list struct{ Items []object }
	check(t, json.Unmarshal(text, &list))
	return list.Items
}
