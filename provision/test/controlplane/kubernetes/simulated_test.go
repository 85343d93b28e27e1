package kubernetes

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"gonum.org/v1/gonum/stat"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"
)

var (
	simulated = flag.Int("simulated-nodes", 0,
		"compare the stores under the load of this many nodes that kwok simulates, and of three times as many pods")
	simulatedRounds = flag.Int("simulated-rounds", 6,
		"how often -simulated-nodes measures the stores, an even number so that each begins as often; it prints the medians")
)

// kwokVersion is the release of the program that simulates nodes. It is built on its own, because its
// requirements differ from those of Kubernetes.
const kwokVersion = "v0.8.0"

const (
	podsPerDeployment = 100
	// leaseDuration is after how much time a node counts as lost.
	leaseDuration = 40 * time.Second
	// quietTime is how long the nodes are observed when all pods run.
	quietTime = 30 * time.Second
	// parts is in how many parts nodes and pods are created.
	parts = 10
	// settledAfter is how long nodes and pods of a cluster do not change before the other cluster continues.
	settledAfter = time.Second
)

// figure is a quantity of a run.
type figure struct {
	name        string
	value       float64
	lowerBetter bool
}

// TestSimulatedNodes has a cluster on etcd and one on musterd do the same: a control plane each, and nodes that
// only exist in the API. It prints the medians side by side, and fails when musterd loses nodes that etcd
// keeps.
func TestSimulatedNodes(t *testing.T) {
	if *simulated == 0 {
		t.Skip("run make bench-kubernetes")
	}
	stages := buildKwok(t)
	rounds := map[string][][]figure{}
	order := []string{"etcd", "musterd"}
	for range *simulatedRounds {
		t.Run("round", func(t *testing.T) {
			for _, s := range simulate(t, order, stages) {
				rounds[s.store.name] = append(rounds[s.store.name], s.figures())
			}
		})
		if t.Failed() {
			return
		}
		slices.Reverse(order)
	}
	theirs, ours := medians(rounds["etcd"]), medians(rounds["musterd"])
	var table strings.Builder
	fmt.Fprintf(&table, "\n| %d nodes, %d pods | etcd | musterd | ratio | standard error | ratio of each round |\n| --- | ---: | ---: | "+
		"---: | ---: | --- |\n", *simulated, 3**simulated)
	for i, their := range theirs {
		var ratios []float64
		for round := range rounds["etcd"] {
			ratios = append(ratios, ratio(rounds["etcd"][round][i], rounds["musterd"][round][i]))
		}
		fmt.Fprintf(&table, "| %s | %.1f | %.1f | %.2f | %.2f | %.2f |\n", their.name, their.value, ours[i].value,
			ratio(their, ours[i]), stat.StdErr(stat.StdDev(ratios, nil), float64(len(ratios))), ratios)
	}
	t.Log(table.String())
	if ours[0].value < theirs[0].value {
		t.Errorf("%s: %.0f with musterd, %.0f with etcd", ours[0].name, ours[0].value, theirs[0].value)
	}
}

// ratio returns how many times as good as the figure of etcd the one of musterd is.
func ratio(etcd, musterd figure) float64 {
	if etcd.lowerBetter {
		return etcd.value / musterd.value
	}
	return musterd.value / etcd.value
}

// medians returns the median of each figure.
func medians(rounds [][]figure) []figure {
	all := slices.Clone(rounds[0])
	for i := range all {
		values := make([]float64, 0, len(rounds))
		for _, round := range rounds {
			values = append(values, round[i].value)
		}
		slices.Sort(values)
		all[i].value = (values[(len(values)-1)/2] + values[len(values)/2]) / 2
	}
	return all
}

// buildKwok returns the files that say how nodes and pods behave.
func buildKwok(t *testing.T) (stages []string) {
	t.Helper()
	install := exec.Command("go", "install", "sigs.k8s.io/kwok/cmd/kwok@"+kwokVersion)
	install.Env = append(os.Environ(), "GOBIN="+programs, "CGO_ENABLED=0", "GOFLAGS=")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("build kwok: %v\n%s", err, out)
	}
	dir, err := moduleDir("sigs.k8s.io/kwok@" + kwokVersion)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"node/fast/node-initialize", "node/heartbeat-with-lease/node-heartbeat-with-lease",
		"pod/fast/pod-ready", "pod/fast/pod-complete", "pod/fast/pod-delete"} {
		stages = append(stages, "--config="+filepath.Join(dir, "kustomize", "stage", name+".yaml"))
	}
	return stages
}

// simulation is a cluster on one store, and what was measured there.
type simulation struct {
	store                  *store
	api                    *apiserver
	nodesReady, podsRun    time.Duration
	late                   map[string]bool
	writes                 []time.Duration
	failedWrites           int
	cpuBefore, cpu, memory float64
}

// simulate runs one cluster on each store. They create nodes and pods in turns, a part at a time, because a
// machine is faster in one minute than in the next.
func simulate(t *testing.T, names, stages []string) []*simulation {
	clusters := make([]*simulation, 0, len(names))
	for _, name := range names {
		clusters = append(clusters, startSimulation(t, name, stages))
	}
	inTurns := func(create func(s *simulation, part int)) {
		for part := range parts {
			for _, s := range clusters {
				create(s, part)
				s.settle(t)
			}
		}
	}
	inTurns(func(s *simulation, part int) {
		s.nodesReady += s.makeNodes(t, max(1, *simulated*part/parts), *simulated*(part+1)/parts)
	})

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var observing sync.WaitGroup
	for _, s := range clusters {
		s.cpuBefore, _ = s.store.usage(t)
		observing.Go(func() { s.late = s.api.lateNodes(ctx) })
	}
	inTurns(func(s *simulation, part int) { s.makePods(t, part) })
	quiet, end := context.WithTimeout(ctx, quietTime)
	defer end()
	var writing sync.WaitGroup
	for _, s := range clusters {
		writing.Go(func() { s.timeWrites(quiet) })
	}
	writing.Wait()
	cancel()
	observing.Wait()
	for _, s := range clusters {
		s.cpu, s.memory = s.store.usage(t)
		if len(s.writes) == 0 {
			t.Fatalf("no write to %s succeeded", s.store.name)
		}
	}
	return clusters
}

// startSimulation starts a control plane and what simulates the nodes. It waits for the first node, because the
// programs have started then.
func startSimulation(t *testing.T, name string, stages []string) *simulation {
	s := startStore(t, name)
	// These are the defaults. Other tests need shorter intervals.
	a := startAPIServer(t, s, "--event-ttl=1h", "--etcd-compaction-interval=5m")
	kubeconfig := s.path("kubeconfig")
	a.makeNamespace(t, "load")
	a.makeNamespace(t, "kube-node-lease")
	run := func(program string, args ...string) {
		start(t, exec.Command(filepath.Join(programs, program), append(args, "--kubeconfig="+kubeconfig)...),
			s.path(program+".log"), syscall.SIGTERM)
	}
	// Otherwise a ReplicaSet that is a moment behind its own writes waits longer each time, up to many
	// minutes, whatever the store does.
	impatient := map[string][]string{"kube-controller-manager": {"--feature-gates=StaleControllerConsistencyReplicaSet=false"}}
	for _, program := range controllers {
		run(program, append(impatient[program], "--leader-elect=false", "--secure-port=0", "--kube-api-qps=1000", "--kube-api-burst=1000")...)
	}
	// By default, all nodes together renew four leases at a time. Real nodes do not wait for each other.
	parallel := s.path("kwok.yaml")
	text := `{apiVersion: config.kwok.x-k8s.io/v1alpha1, kind: KwokConfiguration,
  options: {nodeLeaseParallelism: 100, nodePlayStageParallelism: 100, podPlayStageParallelism: 100}}`
	if err := os.WriteFile(parallel, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	run("kwok", append(stages, "--config="+parallel, "--manage-all-nodes=true", "--node-ip=10.0.0.1", "--cidr=10.0.0.0/16", "--node-port=0",
		fmt.Sprintf("--node-lease-duration-seconds=%.0f", leaseDuration.Seconds()))...)
	cluster := &simulation{store: s, api: a}
	cluster.makeNodes(t, 0, 1)
	return cluster
}

// figures returns what is compared.
func (s *simulation) figures() []figure {
	slices.Sort(s.writes)
	return []figure{
		{"nodes whose leases were always renewed in time", float64(*simulated - len(s.late)), false},
		{"nodes ready, per second", float64(*simulated-1) / s.nodesReady.Seconds(), false},
		{"pods running, per second", float64(3**simulated) / s.podsRun.Seconds(), false},
		{"writes to the store meanwhile that succeeded, %", 100 * float64(len(s.writes)) / float64(len(s.writes)+s.failedWrites), false},
		{"write to the store meanwhile, median, ms", s.writes[len(s.writes)/2].Seconds() * 1000, true},
		{"write to the store meanwhile, p99, ms", s.writes[len(s.writes)*99/100].Seconds() * 1000, true},
		{"processor time of the store, s", s.cpu - s.cpuBefore, true},
		{"resident memory of the store, MiB", s.memory / (1 << 20), true},
	}
}

// makeNodes creates the nodes from first to before end, and returns how long it took until all were ready. It
// watches them, because repeated lists of all nodes would keep kube-apiserver busy.
func (s *simulation) makeNodes(t *testing.T, first, end int) time.Duration {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	nodes := s.api.clients.CoreV1().Nodes()
	before, err := nodes.List(ctx, fromCache)
	if err != nil {
		t.Fatal(err)
	}
	ready := map[string]bool{}
	note := func(node *corev1.Node) {
		if isReady(node) {
			ready[node.Name] = true
		}
	}
	for i := range before.Items {
		note(&before.Items[i])
	}
	began := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return s.api.createNodes(ctx, first, end) })
	group.Go(func() error {
		if first >= end {
			return nil
		}
		_, err := watchtools.Until(ctx, before.ResourceVersion, &cache.ListWatch{WatchFuncWithContext: nodes.Watch},
			func(event watch.Event) (bool, error) {
				if node, ok := event.Object.(*corev1.Node); ok {
					note(node)
				}
				return len(ready) >= end, nil
			})
		return err
	})
	if err := group.Wait(); err != nil {
		t.Fatalf("%d of %d nodes are ready: %v", len(ready), end, err)
	}
	return time.Since(began)
}

// makePods creates a part of the pods and waits until they run. It writes to the store meanwhile.
func (s *simulation) makePods(t *testing.T, part int) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() { s.timeWrites(ctx) })
	defer writing.Wait()
	defer cancel()
	began := time.Now()
	want := 3**simulated*(part+1)/parts - 3**simulated*part/parts
	if err := s.api.createDeployments(ctx, part, want); err != nil {
		t.Fatal(err)
	}
	poll(t, 200*time.Millisecond, 20*time.Minute, "the pods", func() error {
		running, err := s.api.runningPods(ctx, part)
		if err == nil && running < want {
			err = fmt.Errorf("%d of %d are running", running, want)
		}
		return err
	})
	s.podsRun += time.Since(began)
}

// settle waits until the controllers have finished their work on nodes and pods. It would delay the other
// cluster otherwise. Many nodes send heartbeats all the time, so the wait has a limit.
func (s *simulation) settle(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*settledAfter)
	defer cancel()
	nodes, err := s.api.clients.CoreV1().Nodes().Watch(ctx, fromCache)
	if err != nil {
		t.Fatal(err)
	}
	defer nodes.Stop()
	pods, err := s.api.clients.CoreV1().Pods("load").Watch(ctx, fromCache)
	if err != nil {
		t.Fatal(err)
	}
	defer pods.Stop()
	for open := true; open; {
		select {
		case _, open = <-nodes.ResultChan():
		case _, open = <-pods.ResultChan():
		case <-time.After(settledAfter):
			return
		case <-ctx.Done():
			return
		}
	}
	// The server has closed a watch, so further changes cannot be seen.
	<-ctx.Done()
}

func (a *apiserver) createNodes(ctx context.Context, first, end int) error {
	var group errgroup.Group
	group.SetLimit(16)
	for i := first; i < end; i++ {
		group.Go(func() error {
			name := fmt.Sprintf("node-%05d", i)
			node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelHostname: name}}}
			_, err := a.clients.CoreV1().Nodes().Create(ctx, node, metav1.CreateOptions{})
			return err
		})
	}
	return group.Wait()
}

// fromCache lets kube-apiserver answer without the store.
var fromCache = metav1.ListOptions{ResourceVersion: "0"}

func isReady(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}

func (a *apiserver) createDeployments(ctx context.Context, part, pods int) error {
	for first := 0; first < pods; first += podsPerDeployment {
		replicas, labels := int32(min(podsPerDeployment, pods-first)),
			map[string]string{"app": fmt.Sprintf("app-%d-%d", part, first), "part": strconv.Itoa(part)}
		_, err := a.clients.AppsV1().Deployments("load").Create(ctx, &appsv1.Deployment{
			ObjectMeta: metav1.ObjectMeta{Name: labels["app"]},
			Spec: appsv1.DeploymentSpec{
				Replicas: &replicas, Selector: &metav1.LabelSelector{MatchLabels: labels},
				Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: corev1.PodSpec{Containers: []corev1.Container{{
					Name: "main", Image: "example.invalid/image",
					Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("100m")}},
				}}}},
			},
		}, metav1.CreateOptions{})
		if err != nil {
			return err
		}
	}
	return nil
}

// runningPods counts the pods and not what their Deployments report: after conflicting updates, a
// controller can wait for minutes before it reports again, whatever the store does.
func (a *apiserver) runningPods(ctx context.Context, part int) (running int, err error) {
	pods, err := a.clients.CoreV1().Pods("load").List(ctx,
		metav1.ListOptions{ResourceVersion: "0", LabelSelector: fmt.Sprintf("part=%d", part)})
	if err != nil {
		return 0, err
	}
	for _, pod := range pods.Items {
		if pod.Status.Phase == corev1.PodRunning {
			running++
		}
	}
	return running, nil
}

// lateNodes looks at the leases until ctx ends, and returns the nodes that did not renew theirs in time.
func (a *apiserver) lateNodes(ctx context.Context) map[string]bool {
	late := map[string]bool{}
	for ctx.Err() == nil {
		leases, err := a.clients.CoordinationV1().Leases("kube-node-lease").List(ctx, fromCache)
		if err == nil {
			for _, lease := range leases.Items {
				if lease.Spec.RenewTime == nil || time.Since(lease.Spec.RenewTime.Time) > leaseDuration {
					late[lease.Name] = true
				}
			}
		}
		waitFor(ctx, 2*time.Second)
	}
	return late
}

// timeWrites writes to the store beside kube-apiserver until ctx ends. It completes the last write, because that
// is likely to be a slow one.
func (s *simulation) timeWrites(ctx context.Context) {
	for ctx.Err() == nil {
		began := time.Now()
		write, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		_, err := s.store.client.Put(write, "/benchmark/probe", began.String())
		cancel()
		if err != nil {
			s.failedWrites++
		} else {
			s.writes = append(s.writes, time.Since(began))
		}
		waitFor(ctx, 20*time.Millisecond)
	}
}

func waitFor(ctx context.Context, wait time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(wait):
	}
}

// usage returns the processor time of all members in seconds, and their memory in bytes.
func (s *store) usage(t *testing.T) (cpu, memory float64) {
	t.Helper()
	metrics := s.metrics(t)
	cpu, memory = sum(t, metrics, "process_cpu_seconds_total"), sum(t, metrics, "process_resident_memory_bytes")
	if cpu == 0 || memory == 0 {
		t.Fatalf("the members report %g seconds and %g bytes", cpu, memory)
	}
	return cpu, memory
}
