package collector

import (
	_ "embed"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/provision/internal/diagnosis"
	"muster/provision/inventory"
	"muster/provision/onhost/diskroom"
)

// surroundingsScript tells whether the program $3 is missing, which other pods may be in the place of the
// manifest $4, and how full the file systems of $5 to $7 are: of the data, the record, and the snapshots.
// It shares the session of settingsScript, which follows it and has the first two arguments.
//
//go:embed scripts/surroundings.sh
var surroundingsScript string

const endOfSurroundings = "\nmuster settings\n"

func surroundingsArgs(h *Host, command []string) []string {
	program, manifest := "", h.unit().Manifest
	if !h.unit().IsPod() && len(command) > 0 {
		program = command[0]
	}
	args := []string{program, manifest, h.Want.Member.DataDir, path.Dir(h.Want.Paths.Record)}
	if h.Want.Backup != nil {
		args = append(args, h.Want.Backup.Directory.Path)
	}
	return args
}

func parseSurroundings(output string, backup *inventory.Backup, h *Host, snapshotBytes int64) diagnosis.HostEnvironment {
	s := diagnosis.HostEnvironment{SnapshotBytes: snapshotBytes}
	ours := h.Facts.Files[h.unit().Path].Text
	var kubelet string
	var records []string
	disks := map[string]diskroom.Disk{}
	for _, part := range strings.Split(output, "\nmuster ")[1:] {
		title, text, _ := strings.Cut(part, "\n")
		switch kind, name, _ := strings.Cut(title, " "); kind {
		case "kubelet":
			kubelet = text
		case "pull":
			records = strings.Fields(text)
		case "program":
			s.MissingProgram = name
		case "manifest":
			if pod := podOf(text); pod != "" && pod == podOf(ours) {
				s.Manifests = append(s.Manifests, name)
				s.OtherPod = s.OtherPod || strings.TrimSpace(text) != strings.TrimSpace(ours)
			}
		case "disk":
			disk, known := parseDisk(name, text)
			disks[name], _ = diskroom.ParseDisk(text)
			if known && !slices.ContainsFunc(s.Disks, func(d diagnosis.FileSystem) bool { return d.Mount == disk.Mount }) {
				s.Disks = append(s.Disks, disk)
			}
		}
	}
	s.ImageBar = imageBarOf(kubelet, records)
	s.Pressure = pressureOf(output, disks, h, s.SnapshotBytes)
	if h.Want.Backup != nil {
		s.SnapshotRoom = snapshotRoomOf(output, backup, disks[backup.Directory], disks[h.Want.Member.DataDir])
	}
	return s
}

// podOf returns the name by which the kubelet tells static pods apart; empty if it would ignore the file.
func podOf(manifest string) string {
	var pod struct {
		Metadata struct{ Name, Namespace string }
	}
	if yaml.Unmarshal([]byte(manifest), &pod) != nil || pod.Metadata.Name == "" {
		return ""
	}
	return pod.Metadata.Namespace + "/" + pod.Metadata.Name
}

var dfLine = regexp.MustCompile(`(?m) (\d+) +\d+ +(\d+) +\S+ +(/.*)$`)

// parseDisk reads the output of df for blocks and then for inodes. Some file systems, such as btrfs, count no inodes.
func parseDisk(dir, text string) (_ diagnosis.FileSystem, known bool) {
	lines := dfLine.FindAllStringSubmatch(text, 2)
	if len(lines) == 0 {
		return diagnosis.FileSystem{}, false
	}
	kib, err := strconv.ParseInt(lines[0][2], 10, 64)
	disk := diagnosis.FileSystem{Dir: dir, Mount: lines[0][3], Free: kib << 10}
	if len(lines) == 2 && lines[1][1] != "0" {
		if inodes, err := strconv.ParseInt(lines[1][2], 10, 64); err == nil {
			disk.Inodes = &inodes
		}
	}
	return disk, err == nil && lines[0][1] != "0"
}
