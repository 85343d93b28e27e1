// Package cgroup limits the reads of a process, or its memory with its share of the kernel's page cache. It needs root.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Limits are those of a process. Zero is no limit.
type Limits struct {
	Memory int // bytes
	// Reads and ReadBytes are for each second, on the disk of the directory Dir.
	Reads, ReadBytes int
	Dir              string
}

// Groups are the cgroups of a process: one with version 2, and one for each controller with version 1.
type Groups []string

// New creates groups without swap.
func New(limits Limits) (groups Groups, err error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	version1 := strings.Contains(string(own), ":memory:")
	settings, err := limits.settings(version1)
	if err != nil {
		return nil, err
	}
	dirs := map[string]string{} // by parent
	for file, value := range settings {
		parent := "/sys/fs/cgroup" // in version 2, a group with processes cannot limit its children
		if controller, _, _ := strings.Cut(file, "."); version1 {
			_, rest, _ := strings.Cut(string(own), ":"+controller+":")
			path, _, _ := strings.Cut(rest, "\n")
			parent = filepath.Join(parent, controller, path)
		}
		if dirs[parent] == "" {
			if dirs[parent], err = os.MkdirTemp(parent, "muster-benchmark-"); err != nil {
				return nil, errors.Join(fmt.Errorf("create a cgroup (run this part as root): %w", err), groups.Remove())
			}
			groups = append(groups, dirs[parent])
		}
		path := filepath.Join(dirs[parent], file)
		if _, err := os.Stat(path); err != nil && strings.Contains(file, "swap") {
			continue
		}
		if err := os.WriteFile(path, []byte(value), 0o600); err != nil {
			return nil, errors.Join(err, groups.Remove())
		}
	}
	return groups, nil
}

// settings returns the contents of the files of a cgroup.
func (l Limits) settings(version1 bool) (map[string]string, error) {
	files := map[string]string{}
	switch {
	case l.Memory == 0:
	case version1:
		files["memory.limit_in_bytes"], files["memory.swappiness"] = strconv.Itoa(l.Memory), "0"
	default:
		files["memory.max"], files["memory.swap.max"] = strconv.Itoa(l.Memory), "0"
	}
	if l.Dir == "" {
		return files, nil
	}
	disk, err := diskOf(l.Dir)
	if version1 {
		files["blkio.throttle.read_iops_device"] = fmt.Sprint(disk, " ", l.Reads)
		files["blkio.throttle.read_bps_device"] = fmt.Sprint(disk, " ", l.ReadBytes)
	} else {
		files["io.max"] = fmt.Sprintf("%s riops=%d rbps=%d", disk, l.Reads, l.ReadBytes)
	}
	return files, err
}

// diskOf returns the number of the disk of a directory. The kernel takes no limit for a partition.
func diskOf(dir string) (string, error) {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return "", err
	}
	device := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev))
	if _, err := os.Stat(device + "/partition"); err == nil {
		device += "/.." // not cleaned: the kernel follows the link first
	}
	number, err := os.ReadFile(device + "/dev")
	if err != nil {
		return "", fmt.Errorf("%s is not directly on a disk, so its reads cannot be limited; choose another place with -dir", dir)
	}
	return strings.TrimSpace(string(number)), nil
}

// Enter begins a command line whose rest runs in the groups.
func (g Groups) Enter() (command []string) {
	for _, dir := range g {
		command = append(command, "sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, dir)
	}
	return command
}

// readCount finds the number of reads of a disk in blkio.throttle.io_serviced and in io.stat.
var readCount = regexp.MustCompile(`(?: Read |rios=)(\d+)`)

// Reads returns how many reads the groups have sent to the disks so far.
func (g Groups) Reads() (reads int) {
	for _, dir := range g {
		for _, file := range []string{"blkio.throttle.io_serviced", "io.stat"} {
			text, _ := os.ReadFile(filepath.Join(dir, file)) // a group has at most one of them
			for _, match := range readCount.FindAllSubmatch(text, -1) {
				n, _ := strconv.Atoi(string(match[1]))
				reads += n
			}
		}
	}
	return reads
}

// Remove deletes groups whose processes have ended.
func (g Groups) Remove() (err error) {
	for _, dir := range g {
		err = errors.Join(err, os.Remove(dir))
	}
	return err
}
