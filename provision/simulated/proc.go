package simulated

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
)

// showProcess creates the entries in /proc from which muster reads an etcd. Other programs have none.
func (r *unitRun) showProcess(pid int, def *service, env []string) (err error) {
	if path.Base(def.Exec[0]) != "etcd" {
		return nil
	}
	group := "/system.slice/" + r.unit.name
	if def.PodLogs != "" {
		group = fmt.Sprintf("/kubepods/pod%x/%d", sha256.Sum256([]byte(def.PodLogs)), pid)
	}
	for _, file := range [][2]string{
		{"cmdline", strings.Join(def.Exec, "\x00") + "\x00"}, {"environ", strings.Join(env, "\x00")}, {"cgroup", "0::" + group + "\n"}, {"comm", "etcd\n"},
	} {
		err = errors.Join(err, r.supervisor.files.put(fmt.Sprintf("/proc/%d/%s", pid, file[0]), file[1]))
	}
	return err
}

func (r *unitRun) hideProcess(pid int) {
	if err := os.RemoveAll(filepath.Join(r.supervisor.files.root, "proc", strconv.Itoa(pid))); err != nil {
		r.say("%v", err)
	}
}
