package overload

import (
	"flag"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/kubeapi"
	"muster/kvserver/test/support/kubeworks"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
)

var (
	kubernetes = flag.String("overload.kubernetes", "", "directory with kube-apiserver, kube-controller-manager and kubectl")
	refusedFor = flag.Duration("overload.refused-for", 5*time.Minute, "how long that test uses the cluster after the first refusal")
)

type apiServer struct {
	*kubeapi.Process
	request kubeworks.Server
}

func startAPIServer(t *testing.T, store string) *apiServer {
	p := kubeapi.New(t, *kubernetes, t.TempDir(), loopback.Address(t))
	p.Start(t, "--etcd-servers="+store, "--etcd-compaction-interval=20s", "--advertise-address="+loopback.Host(),
		"--endpoint-reconciler-type=none", "--disable-admission-plugins=ServiceAccount")
	return &apiServer{p, kubeworks.NewServer(kubeapi.Client(wait.Patience), p.Address, kubeapi.Token)}
}

func (s *apiServer) call(method, path, format string, args ...any) error {
	_, err := s.request(method, path, fmt.Sprintf(format, args...))
	return err
}

func (s *apiServer) kubectl(args ...string) error {
	command := exec.Command(filepath.Join(*kubernetes, "kubectl"), args...)
	command.Env = []string{"HOME=" + s.Dir, "KUBECONFIG=" + filepath.Join(s.Dir, "kubeconfig")}
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %.300s", err, output)
	}
	return nil
}

// The failures of etcd are only reported.
func TestRunawayController(t *testing.T) {
	if *kubernetes == "" {
		t.Skip("run make test-runaway")
	}
	const quota = "--quota-backend-bytes=67108864"
	t.Run("musterd", func(t *testing.T) {
		t.Parallel()
		runAway(t, processes.StartCluster(t, processes.Musterd(t), 3, quota, "--limit-growth"), t.Errorf)
	})
	t.Run("etcd", func(t *testing.T) {
		t.Parallel()
		runAway(t, processes.StartCluster(t, processes.Etcd(t), 3, quota), t.Logf)
	})
}

func runAway(t *testing.T, store *processes.Cluster, report func(string, ...any)) {
	const widgets, leases = "/apis/example.com/v1/widgets", "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
	var urls []string
	for _, m := range store.Members {
		urls = append(urls, m.ClientURL)
	}
	s, created := startAPIServer(t, strings.Join(urls, ",")), 0
	must(t, s.call(http.MethodPost, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{"metadata":{"name":"widgets.example.com"},
		"spec":{"group":"example.com","scope":"Cluster","names":{"plural":"widgets","kind":"Widget"},"versions":[{"name":"v1","served":true,"storage":true,
		"schema":{"openAPIV3Schema":{"type":"object","properties":{"data":{"type":"string"}}}}}]}}`))
	create := func() error {
		err := s.call(http.MethodPost, widgets, `{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"name":"w%d","finalizers":["example.com/hold"]},"data":"%0100000d"}`, created, 0)
		if err == nil {
			created++
		}
		return err
	}
	wait.NoError(t, "the Lease", func() error { return s.call(http.MethodPost, leases, `{"metadata":{"name":"node"}}`) })
	wait.NoError(t, "the first widget", create)
	for create() == nil {
	}
	t.Logf("after %d widgets: %v", created, create())

	tried, failed := map[string]int{}, map[string][]error{}
	note := func(what string, err error) {
		if tried[what]++; err != nil {
			failed[what] = append(failed[what], err)
		}
	}
	for end := time.Now().Add(*refusedFor); time.Now().Before(end); <-time.After(time.Second) {
		create() // the controller goes on
		note("renew the Lease", s.call(http.MethodPatch, leases+"/node", `{"spec":{"renewTime":%q}}`, time.Now().UTC().Format("2006-01-02T15:04:05.000000Z")))
		note("create a Pod", s.call(http.MethodPost, "/api/v1/namespaces/default/pods", `{"metadata":{"generateName":"p"},"spec":{"containers":[{"name":"c","image":"c"}]}}`))
		note("/readyz", s.call(http.MethodGet, "/readyz", ""))
	}
	note("kubectl delete", s.kubectl("delete", "widgets", "--all", "--wait=false"))
	for i := range created {
		note("remove a finalizer", s.call(http.MethodPatch, fmt.Sprint(widgets, "/w", i), `{"metadata":{"finalizers":null}}`))
	}
	deleted := time.Now()
	for create() != nil && time.Since(deleted) < 2*wait.Patience {
		<-time.After(time.Second)
	}
	note(fmt.Sprintf("create a widget %.0f s after the deletion", time.Since(deleted).Seconds()), create())
	for what, times := range tried {
		if errs := failed[what]; len(errs) > 0 {
			report("%s: %d of %d failed: %v", what, len(errs), times, errs[0])
		} else {
			t.Logf("%s: all %d succeeded", what, times)
		}
	}
}
