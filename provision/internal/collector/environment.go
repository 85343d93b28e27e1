package collector

import (
	"cmp"
	_ "embed"
	"path"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/provision/base/section"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/query"
	"muster/provision/inventory"
	"muster/provision/onhost/diskroom"
	"muster/templates/shellword"
)

//go:embed scripts/environment.sh
var environmentFunctions string

// environmentScript asks for a missing program, other pods in the place of the member's, the rules of the kubelet, and free inodes.
// The facts have the free space.
func environmentScript(h *Host, command []string) string {
	script := imageRulesScript(h) + diskroom.EvictionScript
	if h.unit().IsPod() {
		script += shellword.Script("other_manifests", h.unit().Manifest) + "\n"
	} else if len(command) > 0 {
		script += shellword.Script("needs_program", command[0]) + "\n"
	}
	words := []string{"count_inodes"}
	for _, disk := range fileSystemsOf(h) {
		words = append(words, disk.Mount)
	}
	if len(words) > 1 {
		script += shellword.Script(words...) + "\n"
	}
	return script
}

// fileSystemsOf returns those of the data, the record and the snapshots, each once.
func fileSystemsOf(h *Host) (all []diagnosis.FileSystem) {
	dirs := []string{h.Want.Member.DataDir, path.Dir(h.Want.Paths.Record)}
	if h.Want.Backup != nil {
		dirs = append(dirs, h.Want.Backup.Directory.Path)
	}
	for _, dir := range dirs {
		disk := h.Facts.Disks[dir]
		if disk.Size > 0 && !slices.ContainsFunc(all, func(known diagnosis.FileSystem) bool { return known.Mount == disk.Mount }) {
			all = append(all, diagnosis.FileSystem{Dir: dir, Mount: disk.Mount, Free: disk.Free})
		}
	}
	return all
}

func parseEnvironment(sections section.List, backup *inventory.Backup, h *Host, snapshotBytes int64) (diagnosis.HostEnvironment, error) {
	s := diagnosis.HostEnvironment{
		SnapshotBytes: snapshotBytes, MissingProgram: sections.Get("missing-program").Subject, Disks: fileSystemsOf(h),
		ImageBar: imageBarOf(sections.Get("image-settings").Output, sections.Get("image-pulls").Lines()),
	}
	ours := h.Facts.Files[h.unit().Path].Text
	for _, other := range sections.Named("manifest") {
		if pod := podOf(other.Output); pod != "" && pod == podOf(ours) {
			s.Manifests = append(s.Manifests, other.Subject)
			s.OtherPod = s.OtherPod || other.Text() != strings.TrimSpace(ours)
		}
	}
	for i, inodes := range diskroom.ParseInodes(sections.Get("inodes").Output) {
		if i < len(s.Disks) && inodes.Size > 0 {
			s.Disks[i].Inodes = &inodes.Free
		}
	}
	eviction, err := diskroom.ParseEviction(sections)
	s.Pressure = pressureOf(eviction, h.Facts.Disks, h, s.SnapshotBytes)
	if h.Want.Backup != nil {
		s.SnapshotRoom = snapshotRoomOf(eviction, backup, h.Facts.Disks[backup.Directory], h.Facts.Disks[h.Want.Member.DataDir])
	}
	needed := []string{"manifest", "inodes", "image-settings"}
	if len(h.Facts.Images) > 0 { // otherwise the runtime is down or lacks the image, which the facts report
		needed = append(needed, "image-pulls")
	}
	return s, query.WithHint(h.Name, cmp.Or(err, sections.Named(needed...).Err()))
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
