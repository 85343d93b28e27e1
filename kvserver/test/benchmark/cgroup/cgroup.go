// Package cgroup limits the memory of a process, with its share of the kernel's page cache. It needs root.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Group is the directory of a cgroup.
type Group string

// New creates a group without swap.
func New(bytes int) (Group, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	// In version 2, a group with processes cannot limit its children.
	parent, limit, swap := "/sys/fs/cgroup", "memory.max", "memory.swap.max"
	if _, rest, version1 := strings.Cut(string(own), ":memory:"); version1 {
		path, _, _ := strings.Cut(rest, "\n")
		parent, limit, swap = filepath.Join(parent, "memory", path), "memory.limit_in_bytes", "memory.swappiness"
	}
	dir, err := os.MkdirTemp(parent, "muster-benchmark-")
	if err != nil {
		return "", fmt.Errorf("create a cgroup (run this part as root): %w", err)
	}
	err = os.WriteFile(filepath.Join(dir, limit), []byte(strconv.Itoa(bytes)), 0o600)
	if _, noSwap := os.Stat(filepath.Join(dir, swap)); err == nil && noSwap == nil {
		err = os.WriteFile(filepath.Join(dir, swap), []byte("0"), 0o600)
	}
	if err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return Group(dir), nil
}

// Enter begins a command line whose rest runs in the group.
func (g Group) Enter() []string {
	return []string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, string(g)}
}

// Remove deletes a group whose processes have ended.
func (g Group) Remove() error { return os.Remove(string(g)) }
