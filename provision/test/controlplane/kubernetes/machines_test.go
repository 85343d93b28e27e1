package kubernetes

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/provision/test/controlplane/kubernetes/realhost"
)

const (
	pause     = "localhost:1/pause:sandbox" // as in the configurations of the runtimes
	apiImage  = "registry.k8s.io/kube-apiserver:" + kubernetesVersion
	podsDelay = 3 * time.Minute
)

// runtimeKind says which container runtime the machines have.
type runtimeKind string

const (
	withContainerd runtimeKind = "containerd"
	withCRIO       runtimeKind = "crio"
)

// importImage is the command that imports an image from an archive. No registry could send the
// image again, so it is pinned. CRI-O has its pins in its configuration.
func (k runtimeKind) importImage() string {
	if k == withCRIO {
		return "unshare -m podman load -q -i"
	}
	return "ctr -n k8s.io images import --label io.cri-containerd.pinned=pinned"
}

func (k runtimeKind) listImages() string {
	if k == withCRIO {
		return "unshare -m podman images --format '{{.Repository}}:{{.Tag}}'"
	}
	return "ctr -n k8s.io images ls -q"
}

// run is a command that runs another one with an image's files.
func (k runtimeKind) run(image, command string) string {
	if k == withCRIO {
		return "unshare -m sh -c 'chroot $(podman image mount " + image + ") " + command + " && podman image unmount " + image + " >/dev/null'"
	}
	return "ctr -n k8s.io run --rm " + image + " one " + command
}

// machines are hosts that are ready for kubeadm, and their workstation.
type machines struct {
	t     *testing.T
	kind  runtimeKind
	names []string
	hosts map[string]*realhost.Host
	// dir is the home directory and the working directory of the administrator.
	dir string
	env []string
}

// startMachines creates n machines with the programs of Kubernetes and the images that its pods need.
func startMachines(t *testing.T, kind runtimeKind, n int) *machines {
	t.Helper()
	began := time.Now()
	w := realhost.NewWorkstation(t)
	m := &machines{t: t, kind: kind, dir: w.Dir, hosts: map[string]*realhost.Host{}}
	images := t.TempDir()
	for archive, image := range map[string]struct{ name, program string }{
		"pause.tar":          {pause, "pause"},
		"kube-apiserver.tar": {apiImage, "kube-apiserver"},
	} {
		inside := "usr/local/bin/" + image.program
		from := map[string]string{inside: filepath.Join(programs, image.program)}
		if err := writeImage(filepath.Join(images, archive), image.name, from, "/"+inside); err != nil {
			t.Fatal(err)
		}
	}
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf("User root\nIdentityFile %[1]s/.ssh/id_ed25519\nUserKnownHostsFile %[1]s/.ssh/known_hosts\nBatchMode "+
		"yes\nConnectTimeout 5\n", w.Dir)
	for i := range n {
		name := strings.TrimSuffix("controlplane-"+strconv.Itoa(i), "-0")
		h := w.NewHost(*rootfs, name, 10+i)
		m.names, m.hosts[name] = append(m.names, name), h
		config += fmt.Sprintf("Host %s\nHostName %s\n", name, h.Address)
		w.Must(`cp -r "$1/realhost/testdata/node/." "$2"; cp -r "$1/testdata/node/." "$2"`, here, h.Path("/"))
		for _, program := range append([]string{"kubelet", "kubeadm", "kubectl"}, runtimePrograms[kind]...) {
			w.Must(`cp "$1" "$2"`, filepath.Join(programs, program), h.Path("/usr/bin"))
		}
		if kind == withCRIO {
			// Debian enables podman's units, which unmount the store of CRI-O when they end.
			w.Must(`cd "$1"; rm usr/bin/{containerd*,ctr} etc/systemd/system/*.wants/podman*
				ln -s /dev/null etc/systemd/system/containerd.service`, h.Path("/"))
		}
		for _, disk := range []string{"/var/lib/containerd", "/var/lib/containers", "/var/lib/kubelet"} {
			h.AddDisk(disk)
		}
		h.Boot()
		h.Must("systemctl enable --now " + string(kind))
		m.load(name, filepath.Join(images, "pause.tar"))
		m.load(name, filepath.Join(images, "kube-apiserver.tar"))
	}
	t.Cleanup(func() {
		if t.Failed() {
			for _, name := range m.names {
				m.explain(name)
			}
			<-time.After(*hold)
		}
	})
	w.Write(".ssh/config", config) // muster finds it by HOME, and ssh does not
	w.Write("bin/ssh", fmt.Sprintf("#!/bin/sh\nexec %s -F ~/.ssh/config \"$@\"\n", m.path("ssh")))
	m.env = append(os.Environ(), "HOME="+m.dir, "PATH="+filepath.Join(m.dir, "bin")+":"+programs+":"+os.Getenv("PATH"))
	t.Logf("%d machines after %.1fs", n, time.Since(began).Seconds())
	return m
}

// path is where a program of this computer is.
func (m *machines) path(program string) string {
	m.t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		m.t.Fatal(err)
	}
	return path
}

func (m *machines) read(path string) []byte {
	m.t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		m.t.Fatal(err)
	}
	return content
}

// write makes a file of the administrator's.
func (m *machines) write(name, content string, mode os.FileMode) {
	m.t.Helper()
	path := filepath.Join(m.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		m.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), mode); err != nil {
		m.t.Fatal(err)
	}
}

// load has a machine's container runtime read an image.
func (m *machines) load(name, archive string) {
	m.t.Helper()
	m.hosts[name].Write("/root/image.tar", string(m.read(archive)))
	m.hosts[name].Must(m.kind.importImage() + " image.tar; rm image.tar")
}

func (m *machines) address(i int) string { return m.hosts[m.names[i]].Address }

// try runs a program and returns what it writes to standard output. The error
// has everything it wrote.
func (m *machines) try(limit time.Duration, dir, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.WaitDelay = time.Second
	cmd.Dir, cmd.Env = dir, m.env
	var out, diagnostics bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &diagnostics
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s %s: %w\n%s%s", name, strings.Join(args, " "), err, out.String(), diagnostics.String())
	}
	return out.String(), nil
}

// administrator runs what the administrator types.
func (m *machines) administrator(limit time.Duration, script string) (string, error) {
	return m.try(limit, m.dir, "bash", "-euo", "pipefail", "-c", script)
}

// types is administrator for what has to work.
func (m *machines) types(limit time.Duration, script string) string {
	m.t.Helper()
	out, err := m.administrator(limit, script)
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}

// on runs a command on a machine, as its root. The command may wait for a pod.
func (m *machines) on(name, script string) (string, error) {
	return m.try(podsDelay+time.Minute, "", m.dir+"/bin/ssh", name, script)
}

// mustOn is on for what has to work.
func (m *machines) mustOn(name, script string) string {
	m.t.Helper()
	out, err := m.on(name, script)
	if err != nil {
		m.t.Fatalf("%s: %v", name, err)
	}
	return out
}

// explain logs what a machine says when pods do not come.
func (m *machines) explain(name string) {
	out, err := m.on(name, "journalctl -u kubelet -u crio --no-pager -o cat | grep -vE 'connection refused|not registered yet|failed to "+
		"get node info|Attempting to register' | tail -n 80; ps -eo pid,ppid,stat,comm; for log in /var/log/pods/*/*/*.log; do echo \"== "+
		"$log\"; tail -n 10 \"$log\"; done")
	m.t.Logf("%s: %v\n%s", name, err, out)
}
