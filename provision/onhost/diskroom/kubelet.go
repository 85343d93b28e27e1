package diskroom

import (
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

// EvictionScript prints the input of EvictsBelow, and nothing on a host without a kubelet. It needs KubeletFunctions.
var EvictionScript = evictionSource + "eviction_rules\n"

//go:embed scripts/eviction.sh
var evictionSource string

var evictionFlag = regexp.MustCompile(`--eviction-(hard|soft)[= ]"?([^\s"]*)`)

// EvictsBelow returns the free bytes on a disk below which the kubelet evicts pods; 0 if it does not watch that disk.
func EvictsBelow(output string, disk Disk) (limit int64) {
	parts := map[string]string{}
	for _, part := range strings.Split(output, "\nmuster ")[1:] {
		title, text, _ := strings.Cut(part, "\n")
		parts[title] = text
	}
	for _, set := range thresholdsOf(parts["eviction-flags"], parts["eviction-settings"], parts["eviction-drop-ins"]) {
		for _, name := range []string{"nodefs", "imagefs"} {
			threshold := set[name+".available"]
			if watched, known := ParseDisk(parts[name]); known && watched.Is(disk) && threshold != nil {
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
