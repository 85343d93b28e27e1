package diskroom

import (
	"cmp"
	_ "embed"
	"maps"
	"regexp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"gopkg.in/yaml.v3"

	"muster/provision/base/section"
)

// KubeletFunctions are shell functions that read the settings of a kubelet.
//
//	image_flags           its command line, or the flags that kubeadm has written
//	image_settings FLAGS  its configuration files, the one that takes precedence last
//	image_dropins DIR     those in a directory of drop-ins
//	image_root FLAGS      its root directory
var KubeletFunctions = section.Functions + kubeletSource

//go:embed scripts/kubelet.sh
var kubeletSource string

// EvictionScript prints the sections for ParseEviction, and none on a host without a kubelet. It needs KubeletFunctions.
var EvictionScript = evictionSource + "eviction_rules\n"

// DiskScript prints the sections for ParseDisk, about the directory $1. It needs KubeletFunctions.
var DiskScript = `section disk; must df -Pk "$1"` + "\n" + EvictionScript

//go:embed scripts/eviction.sh
var evictionSource string

var evictionFlag = regexp.MustCompile(`--eviction-(hard|soft)[= ]"?([^\s"]*)`)

// Eviction is when the kubelet of a host evicts pods for lack of disk space. The zero value is that of a host without a kubelet.
type Eviction struct {
	sets []thresholds
	// watched has the disks by the names of their signals.
	watched map[string]Disk
}

// ParseEviction reads the sections of EvictionScript. With an error it returns what the other sections and the defaults give.
func ParseEviction(all section.List) (Eviction, error) {
	own := all.Named("eviction-flags", "eviction-settings", "eviction-drop-ins", "nodefs", "imagefs")
	return Eviction{
		sets:    thresholdsOf(own.Get("eviction-flags").Output, own.Get("eviction-settings").Output, own.Get("eviction-drop-ins").Output),
		watched: map[string]Disk{"nodefs": diskIn(own.Get("nodefs")), "imagefs": diskIn(own.Get("imagefs"))},
	}, own.Err()
}

// ParseDisk reads the sections of DiskScript. evictsBelow is the result of Eviction.Below, also if there is an error.
func ParseDisk(all section.List) (disk Disk, evictsBelow int64, err error) {
	disk = diskIn(all.Get("disk"))
	eviction, err := ParseEviction(all)
	return disk, eviction.Below(disk), cmp.Or(all.Get("disk").Err, err)
}

// Below returns the free bytes on a disk below which the kubelet evicts pods; 0 if it does not watch that disk.
func (e Eviction) Below(disk Disk) (limit int64) {
	for _, set := range e.sets {
		for name, watched := range e.watched {
			if threshold := set[name+".available"]; threshold != nil && watched.Size > 0 && watched.Is(disk) {
				limit = max(limit, bytesOf(*threshold, disk.Size))
			}
		}
	}
	return limit
}

// thresholds are by signal. A nil value is the null with which a drop-in removes one.
type thresholds map[string]*string

// thresholdsOf returns the hard and the soft thresholds. It takes the steps of the kubelet: the configuration file gets
// the defaults, then the drop-ins are merged signal by signal, and then a flag replaces all thresholds of its kind.
func thresholdsOf(flags, file, dropIns string) []thresholds {
	var settings struct {
		Hard  thresholds `yaml:"evictionHard"`
		Soft  thresholds `yaml:"evictionSoft"`
		Merge bool       `yaml:"mergeDefaultEvictionSettings"`
	}
	merge := func(documents string) {
		for document := range strings.SplitSeq(documents, "\n---\n") {
			_ = yaml.Unmarshal([]byte(document), &settings) // with such an error the kubelet does not start
		}
	}
	merge(file)
	if settings.Hard == nil || settings.Merge {
		defaults := thresholds{"nodefs.available": new("10%"), "imagefs.available": new("15%")}
		maps.Copy(defaults, settings.Hard)
		settings.Hard = defaults
	}
	merge(dropIns)
	ofFlags := map[string]thresholds{}
	for _, flag := range evictionFlag.FindAllStringSubmatch(flags, -1) {
		kind := flag[1]
		if ofFlags[kind] == nil { // a repeated flag adds to the first
			ofFlags[kind] = thresholds{}
		}
		for threshold := range strings.SplitSeq(flag[2], ",") {
			signal, value, _ := strings.Cut(threshold, "<")
			ofFlags[kind][signal] = &value
		}
	}
	all := map[string]thresholds{"hard": settings.Hard, "soft": settings.Soft}
	maps.Copy(all, ofFlags)
	return []thresholds{all["hard"], all["soft"]}
}

// bytesOf reads a share or a quantity. The kubelet takes 100% for no threshold.
func bytesOf(threshold string, size int64) int64 {
	if number, isShare := strings.CutSuffix(threshold, "%"); isShare {
		if percent, err := strconv.ParseFloat(number, 64); err == nil && percent < 100 {
			return int64(float64(size) * percent / 100)
		}
		return 0
	}
	bytes, _ := humanize.ParseBytes(threshold) // with such an error the kubelet does not start
	return int64(bytes)
}
