package diskroom

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/provision/base/section"
)

func TestEvictsBelow(t *testing.T) {
	const (
		title = "Filesystem 1024-blocks Used Available Capacity Mounted on\n"
		root  = title + "/dev/sda1 1000 800 200 80% /\n"
		other = title + "/dev/sdb1 1000 0 1000 0% /var/lib/containerd\n"
	)
	for name, c := range map[string]struct {
		flags, settings, images string
		kib                     int64
	}{
		"the defaults":               {"kubelet", "", root, 150},
		"images on another disk":     {"kubelet", "", other, 100},
		"a share":                    {"kubelet", "evictionHard: {nodefs.available: 30%}\n---\n", root, 300},
		"a quantity":                 {"kubelet", `{"evictionHard": {"nodefs.available": "250Ki"}}`, root, 250},
		"one signal turns off all":   {"kubelet", "evictionHard: {memory.available: 1Mi}", root, 0},
		"unless they are merged":     {"kubelet", "evictionHard: {memory.available: 1Mi}\nmergeDefaultEvictionSettings: true", root, 150},
		"a soft threshold":           {"kubelet", "evictionSoft: {imagefs.available: 25%}", root, 250},
		"a flag":                     {"kubelet --eviction-hard=memory.available<1Mi,nodefs.available<40%", "evictionHard: {}", root, 400},
		"the whole disk is no limit": {"kubelet", "evictionHard: {nodefs.available: 100%}", root, 0},
	} {
		output := "@eviction-flags\n" + c.flags + "\n@eviction-settings\n" + c.settings + "\n@nodefs\n" + root + "@imagefs\n" + c.images +
			"@disk\n" + title + "/dev/sda1 1000 800 200 80% /var/backups\n"
		if _, got, err := ParseDisk(section.Mark("@").Parse(output, "")); got != c.kib<<10 || err != nil {
			t.Errorf("%s: %d KiB, want %d", name, got>>10, c.kib)
		}
	}
	if disk, limit, err := ParseDisk(section.List{{Name: "disk", Output: root}}); disk.Size == 0 || limit != 0 || err != nil {
		t.Error("a host without a kubelet has a limit")
	}
}

func TestDefaultsPrecedeDropIns(t *testing.T) {
	const memory, merge = "evictionHard: {memory.available: 1Mi}\n", "mergeDefaultEvictionSettings: true\n"
	for name, c := range map[string]struct {
		file, dropIn, flags string
		kib                 int64
	}{
		"a drop-in keeps the defaults":   {"", memory, "", 150},
		"it replaces one of them":        {"", "evictionHard: {imagefs.available: 5%}", "", 100},
		"it removes one":                 {"", "evictionHard: {imagefs.available: null}", "", 100},
		"it removes all":                 {"", "evictionHard: null", "", 0},
		"it replaces that of the file":   {"evictionHard: {nodefs.available: 30%}", "evictionHard: {nodefs.available: 5%}", "", 50},
		"it is too late for a merge":     {memory, merge, "", 0},
		"a flag is too late for a merge": {merge, "", "--eviction-hard=memory.available<1Mi", 0},
		"a repeated flag":                {"", "", "--eviction-hard=nodefs.available<40% --eviction-hard=memory.available<1Mi", 400},
	} {
		dir := t.TempDir()
		dropIns := filepath.Join(dir, "kubelet.conf.d")
		err := errors.Join(os.Mkdir(dropIns, 0o700), os.WriteFile(filepath.Join(dropIns, "10.conf"), []byte(c.dropIn), 0o600),
			os.WriteFile(filepath.Join(dir, "config.yaml"), []byte(c.file), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		const df = "Filesystem\n/dev/sda1 1000 800 200 80% /"
		host := fmt.Sprintf("image_flags() { echo 'kubelet --config-dir %s %s'; }\ndf() { echo '%s'; }\n", dropIns, c.flags, df)
		script := strings.ReplaceAll(KubeletFunctions+host+DiskScript, "/var/lib/kubelet", dir)
		sections, err := section.RunLocally(t.Context(), "", script, dir)
		_, got, unread := ParseDisk(sections)
		if err = errors.Join(err, unread); err != nil || got != c.kib<<10 {
			t.Errorf("%s: %d KiB, want %d; %v", name, got>>10, c.kib, err)
		}
	}
}

func TestFloorAndTarget(t *testing.T) {
	const gib = 1 << 30
	for name, c := range map[string]struct {
		used, free, evicts, present int64 // GiB, of a disk with 100
		fitting, target             int64 // snapshots of 1 GiB, and GiB
	}{
		"only the reserve has to stay": {82, 18, 0, 0, 17, 20},
		"and the limit of the kubelet": {82, 18, 15, 0, 3, 20},
		"present ones are replaced":    {85, 15, 15, 5, 5, 20},
		"not even one":                 {85, 15, 15, 0, 0, 20},
		"the kubelet needs more":       {60, 40, 30, 0, 10, 35},
		"reserved blocks do not take":  {20, 30, 0, 0, 29, 10},
	} {
		disk := Disk{Size: 100 * gib, Used: c.used * gib, Free: c.free * gib}
		room := Room{Free: disk.Free, Floor: disk.Floor(c.evicts * gib)}
		if got := room.Fitting(gib, c.present*gib); got != c.fitting {
			t.Errorf("%s: %d snapshots fit, want %d", name, got, c.fitting)
		}
		if got := disk.Target(DefaultPercent, c.evicts*gib); got != c.target*gib {
			t.Errorf("%s: the target is %d bytes, want %d GiB", name, got, c.target)
		}
	}
}
