package diskroom

import (
	_ "embed"
	"maps"
	"regexp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"gopkg.in/yaml.v3"
)

// KubeletFunctions are shell functions that read the settings of a kubelet.
//
//	image_flags           its command line, or the flags that kubeadm has written
//	image_settings FLAGS  its configuration files, the one that takes precedence last
//	image_root FLAGS      its root directory
//
//go:embed scripts/kubelet.sh
var KubeletFunctions string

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
	for _, thresholds := range thresholdsOf(parts["eviction-flags"], parts["eviction-settings"]) {
		for _, name := range []string{"nodefs", "imagefs"} {
			if watched, known := ParseDisk(parts[name]); known && watched.Is(disk) {
				limit = max(limit, bytesOf(thresholds[name+".available"], disk.Size))
			}
		}
	}
	return limit
}

// thresholdsOf returns the hard and the soft thresholds. Any hard one that is set turns the other defaults off.
func thresholdsOf(flags, configuration string) []map[string]string {
	var settings struct {
		Hard  map[string]string `yaml:"evictionHard"`
		Soft  map[string]string `yaml:"evictionSoft"`
		Merge bool              `yaml:"mergeDefaultEvictionSettings"`
	}
	for document := range strings.SplitSeq(configuration, "\n---\n") {
		_ = yaml.Unmarshal([]byte(document), &settings) // with such an error the kubelet does not start
	}
	for _, flag := range evictionFlag.FindAllStringSubmatch(flags, -1) {
		set := map[string]string{}
		for threshold := range strings.SplitSeq(flag[2], ",") {
			signal, value, _ := strings.Cut(threshold, "<")
			set[signal] = value
		}
		if flag[1] == "hard" {
			settings.Hard = set
		} else {
			settings.Soft = set
		}
	}
	hard := map[string]string{}
	if settings.Hard == nil || settings.Merge {
		hard["nodefs.available"], hard["imagefs.available"] = "10%", "15%"
	}
	maps.Copy(hard, settings.Hard)
	return []map[string]string{hard, settings.Soft}
}

// bytesOf reads a share or a quantity. The kubelet takes 100% for no threshold.
func bytesOf(threshold string, size int64) int64 {
	if number, isShare := strings.CutSuffix(threshold, "%"); isShare {
		if percent, err := strconv.ParseFloat(number, 64); err == nil && percent < 100 {
			return int64(float64(size) * percent / 100)
		}
		return 0
	}
	bytes, _ := humanize.ParseBytes(threshold) // 0 for a signal without a threshold
	return int64(bytes)
}
