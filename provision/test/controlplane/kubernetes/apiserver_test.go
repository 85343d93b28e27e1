package kubernetes

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	apiextensions "k8s.io/apiextensions-api/pkg/client/clientset/clientset"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"muster/provision/test/controlplane/kubernetes/kubeapi"
)

const (
	// compactionInterval is how often the kube-apiserver compacts the store: its
	// default is five minutes.
	compactionInterval = 5 * time.Second
	// eventTTL is how long an event is kept: the default is an hour.
	eventTTL = 20 * time.Second
)

// apiserver is a kube-apiserver on a store.
type apiserver struct {
	*kubeapi.Process
	store  *store
	args   []string
	config *rest.Config
	// Ready is the time from its start to /readyz.
	Ready time.Duration
	// broken are the parts of its log from when something was broken on purpose.
	broken []span

	clients    kubernetes.Interface
	dynamic    dynamic.Interface
	discovery  discovery.DiscoveryInterface
	extensions apiextensions.Interface
}

// startAPIServer starts a kube-apiserver on the store and waits until it is
// ready. The last value of a flag counts.
func startAPIServer(t *testing.T, s *store, flags ...string) *apiserver {
	t.Helper()
	secret := make([]byte, 32)
	if _, err := rand.Read(secret); err != nil {
		t.Fatal(err)
	}
	encryption := s.path("encryption.yaml")
	err := os.WriteFile(encryption, fmt.Appendf(nil, `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc:
      keys:
      - name: test
        secret: %s
  - identity: {}
`, base64.StdEncoding.EncodeToString(secret)), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := listener.Addr().String()
	listener.Close()

	a := &apiserver{Process: kubeapi.New(s.t, programs, s.dir, address), store: s, args: append([]string{
		"--event-ttl=" + eventTTL.String(),
		"--etcd-compaction-interval=" + compactionInterval.String(),
		"--encryption-provider-config=" + encryption,
		"--authorization-mode=RBAC",
		// There is no controller manager to make service accounts.
		"--disable-admission-plugins=ServiceAccount",
		"--runtime-config=api/all=true",
		"--goaway-chance=0",
	}, append(s.flags, flags...)...)}
	a.config = &rest.Config{
		Host: "https://" + address, BearerToken: kubeapi.Token, QPS: -1,
		TLSClientConfig: rest.TLSClientConfig{Insecure: true}, Timeout: 2 * time.Minute,
	}
	a.clients = kubernetes.NewForConfigOrDie(a.config)
	a.dynamic = dynamic.NewForConfigOrDie(a.config)
	a.discovery = discovery.NewDiscoveryClientForConfigOrDie(a.config)
	a.extensions = apiextensions.NewForConfigOrDie(a.config)
	a.start(t)
	return a
}

// start starts the process, again after it was stopped.
func (a *apiserver) start(t *testing.T) {
	t.Helper()
	a.Ready = a.Start(t, a.args...)
}

func (a *apiserver) stop() { a.Stop(syscall.SIGTERM) }

// whileBroken has something broken on purpose: what is logged meanwhile is not
// compared.
func (a *apiserver) whileBroken(t *testing.T, do func()) {
	t.Helper()
	size := func() int64 {
		info, err := os.Stat(a.Log)
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}
	from := size()
	do()
	a.broken = append(a.broken, span{from, size()})
}
