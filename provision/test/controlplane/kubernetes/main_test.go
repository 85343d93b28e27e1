package kubernetes

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"muster/provision/test/controlplane/kubernetes/realhost"
)

var (
	pods   = flag.Int("pods", 200, "pods to create")
	nodes  = flag.Int("nodes", 50, "nodes to create, whose heartbeats go on meanwhile")
	hold   = flag.Duration("hold", 0, "keep the machines for this time after a failure")
	built  = flag.String("programs", "../../../../.cache/kubernetes-programs", "directory for the built programs")
	rootfs = flag.String("rootfs", "", "directory with the files of a node")
)

// without are the parts of the test that somebody has no time for.
var without = map[string]*bool{
	"stacked": flag.Bool("without-stacked", false, "leave out what needs machines with kubelets"),
}

// kubernetesVersion is the release that go.mod requires. Kubernetes' own release
// process tells its programs which they are; kubeadm refuses to work as none.
const kubernetesVersion = "v1.38.0"

const ldflags = "-s -w -X k8s.io/component-base/version.gitVersion=" + kubernetesVersion +
	" -X k8s.io/component-base/version.gitMajor=1 -X k8s.io/component-base/version.gitMinor=38"

// programs is where what is under test has been built.
var programs string

func TestMain(m *testing.M) {
	flag.Parse()
	if err := prepare(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// prepare builds and downloads everything first, because the network of the machines has no route to the outside.
func prepare() (err error) {
	if programs, err = filepath.Abs(*built); err != nil {
		return err
	}
	switch {
	case *without["stacked"]:
		return errors.Join(buildPrograms(), fetchOperatorCRDs())
	case *rootfs == "":
		return errors.New("the machines need -rootfs; run make test-kubernetes, or add -without-stacked")
	case !realhost.Isolated():
		if err := errors.Join(buildPrograms(), buildContainerd(), buildCRIO(), fetchOperatorCRDs()); err != nil {
			return err
		}
	}
	return realhost.Isolate()
}

func buildPrograms() error {
	for _, b := range []struct{ dir, name, source string }{
		{"../../../..", "muster", "./cmd/muster"},
		{"../../../..", "musterd", "./cmd/musterd"},
		{"../../../..", "musterctl", "./cmd/musterctl"},
		{".", "pause", "./pause"},
		{".", "storagedata", "./storagedata/main.go"}, // a file is built in spite of its tag
		{".", "etcd", "go.etcd.io/etcd/server/v3"},
		{".", "kube-apiserver", "k8s.io/kubernetes/cmd/kube-apiserver"},
		{".", "kubeadm", "k8s.io/kubernetes/cmd/kubeadm"},
		{".", "kubectl", "k8s.io/kubernetes/cmd/kubectl"},
		{".", "kubelet", "k8s.io/kubernetes/cmd/kubelet"},
		{".", "kube-controller-manager", "k8s.io/kubernetes/cmd/kube-controller-manager"},
		{".", "kube-scheduler", "k8s.io/kubernetes/cmd/kube-scheduler"},
	} {
		if err := build(b.dir, b.name, b.source); err != nil {
			return err
		}
	}
	return nil
}

// build builds a program of the module in dir.
func build(dir, name, source string, options ...string) error {
	args := append([]string{"build", "-trimpath", "-ldflags=" + ldflags, "-o", filepath.Join(programs, name)}, options...)
	cmd := exec.Command("go", append(args, source)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("build %s: %w", name, err)
	}
	return nil
}
