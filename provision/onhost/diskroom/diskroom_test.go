package diskroom

import "testing"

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
		"a drop-in":                  {"kubelet", "evictionHard: {nodefs.available: 30%}\n---\nevictionHard: {nodefs.available: 5%}\n", root, 50},
		"a soft threshold":           {"kubelet", "evictionSoft: {imagefs.available: 25%}", root, 250},
		"a flag":                     {"kubelet --eviction-hard=memory.available<1Mi,nodefs.available<40%", "evictionHard: {}", root, 400},
		"the whole disk is no limit": {"kubelet", "evictionHard: {nodefs.available: 100%}", root, 0},
	} {
		output := "\nmuster eviction-flags\n" + c.flags + "\n\nmuster eviction-settings\n" + c.settings +
			"\nmuster nodefs\n" + root + "\nmuster imagefs\n" + c.images
		disk, _ := ParseDisk(title + "/dev/sda1 1000 800 200 80% /var/backups\n")
		if got := EvictsBelow(output, disk); got != c.kib<<10 {
			t.Errorf("%s: %d KiB, want %d", name, got>>10, c.kib)
		}
	}
	if disk, _ := ParseDisk(root); EvictsBelow("", disk) != 0 {
		t.Error("a host without a kubelet has a limit")
	}
}

func TestFloorAndFitting(t *testing.T) {
	const gib = 1 << 30
	for name, c := range map[string]struct {
		used, free, evicts, present int64 // GiB, of a disk with 100
		fitting                     int64 // snapshots of 1 GiB
	}{
		"a fifth stays":               {70, 30, 0, 0, 10},
		"present ones are replaced":   {80, 20, 0, 5, 5},
		"not even one":                {83, 17, 0, 0, 0},
		"the kubelet needs more":      {60, 40, 30, 0, 5},
		"reserved blocks do not take": {20, 30, 0, 0, 20},
	} {
		disk := Disk{Size: 100 * gib, Used: c.used * gib, Free: c.free * gib}
		room := Room{Free: disk.Free, Floor: disk.Floor(DefaultPercent, c.evicts*gib)}
		if got := room.Fitting(gib, c.present*gib); got != c.fitting {
			t.Errorf("%s: %d snapshots fit, want %d", name, got, c.fitting)
		}
	}
}
