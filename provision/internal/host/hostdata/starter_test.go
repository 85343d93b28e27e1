package hostdata

import (
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	staticUID = "0123456789abcdef0123456789abcdef"
	apiUID    = "11111111-2222-3333-4444-555555555555"
	chosenUID = "aaaaaaaa-2222-3333-4444-bbbbbbbbbbbb"
)

// A directory stands for /proc. The process is 7, and its parent is 6.
func TestWhatHasStartedAProcess(t *testing.T) {
	const session, manager = "/user.slice/user-1000.slice/session-1.scope", "/user.slice/user-1000.slice/user@1000.service"
	inSlice := func(uid string) string {
		return "kubepods-burstable-pod" + strings.ReplaceAll(uid, "-", "_") + ".slice"
	}
	logOf := func(uid string) string {
		return "1 2 0:1 /var/lib/kubelet/pods/" + uid + "/containers/c/1 /dev/termination-log rw\n"
	}
	for name, c := range map[string]struct {
		group, top, uid, main, parent, mounts string
		own                                   string // namespaces
		setuid                                bool
		want                                  string
	}{
		"main process":             {group: "/system.slice/store.service", main: "7", want: "unit store.service"},
		"child of a shell":         {group: "/system.slice/store.service", parent: "/bin/dash", want: "unit store.service"},
		"unit with its name":       {group: "/system.slice/etcd.service", want: "unit etcd.service"},
		"host in a container":      {group: "/docker/1/system.slice/store.service", top: "/docker/1", main: "7", want: "unit store.service"},
		"user's cron job":          {group: "/system.slice/cron.service"},
		"root's cron job":          {group: "/system.slice/cron.service", uid: "0", want: "root"},
		"root by hand":             {group: session, uid: "0", want: "root"},
		"user by hand":             {group: session},
		"user's setuid program":    {group: session, uid: "0", setuid: true},
		"user's unit":              {group: manager + "/app.slice/etcd.service", main: "7"},
		"user's group like a pod":  {group: manager + "/kubepods/pod" + staticUID + "/1"},
		"user's container":         {group: manager + "/docker-1.scope", own: "pid mnt user"},
		"user's mounts like a pod": {group: "/", own: "pid mnt user", mounts: logOf(staticUID)},
		"static pod, cgroupfs":     {group: "/kubepods/burstable/pod" + staticUID + "/1", own: "pid mnt", want: "pod " + staticUID},
		"static pod, crun":         {group: "/kubepods.slice/" + inSlice(staticUID) + "/crio-1.scope/container", own: "pid mnt", want: "pod " + staticUID},
		"static pod, two drivers":  {group: "/system.slice/containerd.service/" + inSlice(staticUID) + ":cri-containerd:1", own: "pid mnt", want: "pod " + staticUID},
		"static pod without QoS":   {group: "/k8s.io/1", own: "pid mnt", mounts: logOf(staticUID), want: "pod " + staticUID},
		"static pod with a UID":    {group: "/kubepods/pod" + chosenUID + "/1", own: "pid mnt", want: "pod " + chosenUID},
		"workload":                 {group: "/kubepods.slice/" + inSlice(apiUID) + "/cri-containerd-1.scope", uid: "0", own: "mnt", mounts: logOf(staticUID)},
		"workload without QoS":     {group: "/k8s.io/1", uid: "0", own: "pid mnt", mounts: logOf(apiUID) + logOf(staticUID)},
		"pod of a nested cluster":  {group: "/system.slice/docker-1.scope/kubelet.slice/" + inSlice(staticUID) + "/1", uid: "0", own: "pid mnt"},
		"unit of a container":      {group: "/lxc.payload.a/system.slice/etcd.service", uid: "0", own: "pid mnt"},
		"Docker with --pid=host":   {group: "/system.slice/docker-1.scope", uid: "0", own: "mnt", want: ByEngine},
		"another engine":           {group: "/default/1", uid: "0", own: "pid mnt", want: ByEngine},
	} {
		dir := t.TempDir()
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		place := func(name string) string {
			check(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
			return filepath.Join(dir, name)
		}
		for file, text := range map[string]string{
			"proc/1/cgroup": "0::" + c.top + "/init.scope\n", "proc/7/cgroup": "2:cpu:/other\n1:name=systemd:" + c.group + "\n0::/\n",
			"proc/7/comm": "etcd\n", "proc/7/status": "PPid:\t6\nUid:\t" + cmp.Or(c.uid, "1000") + "\t0\t0\t0\n", "proc/7/mountinfo": c.mounts, "proc/7/exe": "",
			"proc/self/uid_map": "false", "proc/7/uid_map": map[bool]string{true: "true", false: "false"}[strings.Contains(c.own, "user")],
			"manifests/etcd.yaml": "metadata:\n  uid: " + chosenUID + "\n",
		} {
			check(os.WriteFile(place(file), []byte(text), 0o600))
		}
		for _, kind := range []string{"pid", "mnt", "user"} {
			check(os.Symlink("host", place("proc/self/ns/"+kind)))
			check(os.Symlink(map[bool]string{true: "own", false: "host"}[strings.Contains(c.own, kind)], place("proc/7/ns/"+kind)))
		}
		check(os.Symlink(cmp.Or(c.parent, "/usr/sbin/cron"), place("proc/6/exe")))
		if c.setuid {
			check(os.Chmod(place("proc/7/exe"), 0o700|os.ModeSetuid))
		}
		functions := strings.NewReplacer("/proc/", "proc/", "/etc/kubernetes/", "").Replace(StarterFunctions)
		cmd := exec.Command("sh", "-euc", functions+"systemctl() { echo "+cmp.Or(c.main, "6")+"; }; process_starter 7")
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if exit := new(exec.ExitError); err != nil && !errors.As(err, &exit) {
			t.Fatal(err)
		}
		if got, counts := strings.TrimSpace(string(out)), c.want != "" && c.want != ByEngine; got != c.want || (err == nil) != counts {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
	}
}
