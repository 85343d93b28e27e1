package budget

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
)

// DefaultSize is a quarter of Memory, and at most 512 MiB.
func DefaultSize() int64 { return min(Memory()/4, 512<<20) }

// Memory returns the bytes that this process may use: the limit of its cgroup or the memory of the
// machine, whichever is less. It is math.MaxInt64 if both are unknown.
func Memory() int64 { return min(cgroupLimit(os.DirFS("/")), machineMemory()) }

// Heap is Memory, or GOMEMLIMIT if that is less.
func Heap() int64 { return min(Memory(), debug.SetMemoryLimit(-1)) }

// cgroupLimit returns the lowest limit of the cgroup of this process and of its parents.
func cgroupLimit(root fs.FS) int64 {
	lowest := int64(math.MaxInt64)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // without cgroups there is no limit
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		switch {
		case controllers == "":
			lowest = min(lowest, lowestValue(root, "sys/fs/cgroup", group, "memory.max"), lowestValue(root, "sys/fs/cgroup", group, "memory.high"))
		case slices.Contains(strings.Split(controllers, ","), "memory"):
			lowest = min(lowest, lowestValue(root, "sys/fs/cgroup/memory", group, "memory.limit_in_bytes"))
		}
	}
	return lowest
}

// lowestValue skips missing directories: a container has its own cgroup at the mount point.
func lowestValue(root fs.FS, mount, group, file string) int64 {
	lowest := int64(math.MaxInt64)
	for group = path.Join("/", group); ; group = path.Dir(group) {
		text, _ := fs.ReadFile(root, path.Join(mount, group, file))
		if value, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && value > 0 {
			lowest = min(lowest, value)
		}
		if group == "/" {
			return lowest
		}
	}
}
