package overload

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
)

// A stacked control plane knows one member, whose syncs take 2 s.
func TestControlPlaneOfASlowMember(t *testing.T) {
	if *kubernetes == "" {
		t.Skip("run make test-slow-member")
	}
	for _, role := range []string{"follower", "leader"} {
		t.Run(role, func(t *testing.T) { outlastSlowSyncs(t, role == "leader") })
	}
}

func outlastSlowSyncs(t *testing.T, leads bool) {
	const settle, length = 5 * time.Second, 40 * time.Second // the election has a deadline of 10 s
	store := processes.StartCluster(t, processes.Musterd(t), 3, "--hand-over-when-slow", "--redirect-when-slow")
	var sick *processes.Member
	wait.Eventually(t, "a member with the role", func() bool {
		i := slices.IndexFunc(store.Members, func(m *processes.Member) bool {
			status, err := pb.NewMaintenanceClient(dial(t, m.ClientURL)).Status(t.Context(), &pb.StatusRequest{})
			return err == nil && status.GetLeader() != 0 && (status.GetLeader() == status.GetHeader().GetMemberId()) == leads
		})
		sick = store.Members[max(i, 0)]
		return i >= 0
	})
	s := startAPIServer(t, sick.ClientURL)
	manager := startControllerManager(t, s)

	trace := filepath.Join(s.Dir, "strace")
	processes.Start(t, trace, exec.Command("strace", "--follow-forks", "--output=/dev/null", "--attach="+strconv.Itoa(sick.Command.Process.Pid),
		"--trace=fsync,fdatasync", "--inject=fsync,fdatasync:delay_enter=2000000"))
	wait.Eventually(t, "strace", func() bool {
		text, _ := os.ReadFile(trace)
		return strings.Contains(string(text), "attached")
	})
	began, requests, slowest := time.Now(), 0, time.Duration(0)
	for n := 0; time.Since(began) < length; n++ {
		const maps = "/api/v1/namespaces/default/configmaps"
		for _, r := range [][3]string{
			{http.MethodPost, maps, fmt.Sprintf(`{"metadata":{"name":"m%d"}}`, n)},
			{http.MethodPost, "/api/v1/namespaces/default/events", `{"metadata":{"generateName":"e"},"involvedObject":{"namespace":"default"}}`},
			{http.MethodGet, maps + "?limit=10"},
			{http.MethodGet, "/readyz"},
		} {
			sent := time.Now()
			err := s.call(r[0], r[1], "%s", r[2])
			if sent.Sub(began) < settle {
				continue
			}
			if requests, slowest = requests+1, max(slowest, time.Since(sent)); err != nil {
				t.Errorf("%s %s after %v: %v", r[0], r[1], sent.Sub(began), err)
			}
		}
		<-time.After(100 * time.Millisecond)
	}
	select {
	case <-manager.Exited:
		t.Error("the controller manager has lost its election")
	default:
	}
	if strings.Contains(string(page(t, sick.ClientURL)), "\nmuster_redirected_requests_total 0\n") {
		t.Error("the member has relayed nothing")
	}
	t.Logf("%d requests, the slowest took %v", requests, slowest)
}

// startControllerManager returns when it has won its election. It exits when it loses that.
func startControllerManager(t *testing.T, s *apiServer) *processes.Process {
	config := filepath.Join(s.Dir, "kubeconfig")
	manager := processes.Start(t, filepath.Join(s.Dir, "manager"), exec.Command(filepath.Join(*kubernetes, "kube-controller-manager"),
		"--kubeconfig="+config, "--secure-port=0", "--controllers=deployment,replicaset"))
	wait.NoError(t, "the election of the controller manager", func() error {
		return s.call(http.MethodGet, "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager", "")
	})
	return manager
}
