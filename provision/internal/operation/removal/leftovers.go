package removal

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/host/query"
	"muster/provision/internal/step/switchover"
	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/provision/snapshot"
	"muster/templates/shellword"
)

// leftovers are the copies of the data on a host, apart from the data directory and what was moved aside.
type leftovers struct {
	// working are the files of interrupted operations, and moved the other directories of interrupted moves.
	working []string
	moved   []hostdata.Dir
	// snapshots are the scheduled ones that are deleted, with their manifests.
	snapshots []string
	kept      []hostdata.Kept
}

func (l leftovers) snapshotsText() string {
	var dirs []string
	for _, file := range l.snapshots {
		dirs = append(dirs, path.Dir(file))
	}
	return "scheduled snapshots in " + strings.Join(unique(dirs), ", ")
}

// findLeftovers changes nothing.
func (r *Removal) findLeftovers(ctx context.Context, h *engine.Host) (l leftovers, err error) {
	candidates := append(switchover.Files(h), h.Want.Paths.Environment, h.Want.Paths.Restoring)
	dirs := []string{h.Want.Member.DataDir}
	if others := otherDirectories(h); len(others) > 0 {
		sections, err := query.All(ctx, h.Remote, hostdata.ListOthers(others))
		if err != nil {
			return l, err
		}
		var unknown []string
		l.moved, unknown = hostdata.ParseOthers(sections)
		for _, dir := range unknown {
			l.kept = append(l.kept, hostdata.Kept{Host: h.Name, Path: dir, What: "data of an etcd in a former data directory; check whose it is"})
		}
		for _, d := range l.moved {
			dirs = append(dirs, d.Path)
		}
	}
	if old := h.Facts.Adoption.DataDir; old != "" {
		dirs = append(dirs, old)
	}
	for _, dir := range dirs {
		candidates = append(candidates, hostdata.WorkingFiles(dir)...)
	}
	working, err := query.All(ctx, h.Remote, hostdata.ListWorking(unique(candidates)))
	if err != nil {
		return l, err
	}
	l.working = working.Subjects()
	for _, dir := range r.snapshotDirectories(h) {
		r.findSnapshots(ctx, h, dir, &l)
	}
	if b := r.Cluster.Backup; b != nil && path.IsAbs(b.To) {
		what := "the continuous backup, which other members may need; if it is on a file server, only unmount it"
		if r.copy.BackupBelongsToOriginal() { // after a drill, this is the backup of production
			what = "DO NOT DELETE: the continuous backup of the original cluster; only unmount it"
		}
		l.kept = append(l.kept, hostdata.Kept{Host: h.Name, Path: b.To, What: what})
	}
	old, err := adoptedData(ctx, h)
	l.kept = append(l.kept, old...)
	return l, err
}

func lines(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

func unique(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

// otherDirectories returns pairs of a directory that a move may have left, and the ID of its member.
func otherDirectories(h *engine.Host) (pairs []string) {
	var seen []string
	add := func(member string, dirs ...string) {
		for _, dir := range dirs {
			if member != "" && dir != "" && dir != h.Want.Member.DataDir && !slices.Contains(seen, dir) {
				seen, pairs = append(seen, dir), append(pairs, dir, member)
			}
		}
	}
	record := h.Facts.Record
	add(record.MemberID, record.DataDir, planning.Addresses(h.Facts.Files[h.Unit().Path].Text, desired.Member{}).DataDir)
	if h.Move != nil {
		add(record.MemberID, h.Move.To)
	}
	for _, aside := range lines(record.LeftAside) {
		member, dirs := hostdata.MovedFrom(aside)
		add(member, dirs...)
	}
	return pairs
}

var writablePath = regexp.MustCompile(`(?m)^ReadWritePaths=(/.*)$`)

// snapshotDirectories also returns those of an earlier inventory.
func (r *Removal) snapshotDirectories(h *engine.Host) []string {
	dirs := []string{inventory.DefaultBackupDirectory}
	if b := r.Cluster.Backup; b != nil {
		dirs = append(dirs, b.Directory)
	}
	if m := writablePath.FindStringSubmatch(h.Facts.Files[h.Want.Paths.BackupUnits()[0]].Text); m != nil {
		dirs = append(dirs, m[1])
	}
	return unique(dirs)
}

func (r *Removal) findSnapshots(ctx context.Context, h *engine.Host, dir string, l *leftovers) {
	files, err := collector.ListSnapshotFiles(ctx, h.Remote, r.Cluster.Name, dir)
	count := 0
	for _, f := range files {
		switch {
		case r.isWorkingFile(h, path.Base(f.Path)):
			l.working = append(l.working, f.Path)
		case !f.IsScheduled(r.Cluster.Name):
		case err == nil && r.deletesSnapshot(h, f.Manifest): // else the list may lack the manifest of another member
			l.snapshots = append(l.snapshots, f.Path)
		case path.Ext(f.Path) != ".json":
			count++
		}
	}
	what := fmt.Sprintf("scheduled snapshots with all data: %d", count)
	if err != nil {
		what = "scheduled snapshots, which could not be listed: " + err.Error()
	}
	if stem := path.Join(dir, r.Cluster.Name); count > 0 || err != nil {
		remove := deletion(h, "rm -f "+shellword.Quote(stem)+collector.SnapshotNames)
		l.kept = append(l.kept, hostdata.Kept{Host: h.Name, Path: stem + collector.SnapshotNames, What: what, Delete: remove})
	}
}

// isWorkingFile tells the hidden files of a member from those of others, which a shared directory has.
func (r *Removal) isWorkingFile(h *engine.Host, name string) bool {
	suffixes := []string{".part", ".part.age.part", ".sent.json"}
	rest, isHidden := strings.CutPrefix(name, "."+r.Cluster.Name)
	return isHidden && (slices.Contains(suffixes, rest) || slices.Contains(suffixes, strings.TrimPrefix(rest, "."+h.Name)))
}

// deletesSnapshot reports whether a scheduled snapshot goes with the data of a member. A copy and a restored
// cluster have the same names as their original.
func (r *Removal) deletesSnapshot(h *engine.Host, m *snapshot.Manifest) bool {
	record := h.Facts.Record
	switch {
	case r.Host != "":
		return m == nil || m.Member == h.Name
	case record.ClusterID == "" || m == nil || m.Member != h.Name || m.ClusterID == "":
		return false
	case r.copy.Is: // the clusters that a copy has replaced include its original
		return m.ClusterID == record.ClusterID
	}
	// If the cluster ends here, they may be all that is left of it.
	return r.continuesElsewhere && slices.Contains(append(strings.Split(record.Replaces, ","), record.ClusterID), m.ClusterID)
}

func deletion(h *engine.Host, command ...string) string {
	return shellword.Join(append([]string{"muster", "exec", h.Name, "--"}, command...)...)
}

// adoptedData returns the data of an adopted etcd, which muster has not created and does not delete.
func adoptedData(ctx context.Context, h *engine.Host) (kept []hostdata.Kept, err error) {
	old, own := h.Facts.Adoption, h.Want.Member.DataDir
	dirs := slices.DeleteFunc([]string{old.DataDir, old.WALDir}, func(dir string) bool { return dir == "" || strings.HasPrefix(dir+"/", own+"/") })
	if len(dirs) == 0 {
		return nil, nil
	}
	found, err := query.All(ctx, h.Remote, remote.Command{
		Label: "look for the data of the old etcd", Functions: hostdata.LookFunctions, Args: dirs,
		Script: `for dir in "$@"; do if has_data "$dir"; then section data "$dir"; fi; each_aside "$dir" section data; done`,
	})
	for _, dir := range found.Subjects() {
		kept = append(kept, hostdata.Kept{Host: h.Name, Path: dir, What: "data of the etcd that was adopted", Delete: deletion(h, "rm", "-rf", dir)})
	}
	return kept, err
}

// removeLeftovers looks again: the timer and the member have run until after the confirmation.
func (r *Removal) removeLeftovers(ctx context.Context, h *engine.Host) error {
	l, err := r.findLeftovers(ctx, h)
	if err != nil {
		return err
	}
	r.keep(h, l)
	if len(l.working) > 0 {
		if err := remove(ctx, h, "removed the working files "+strings.Join(l.working, ", "), l.working...); err != nil {
			return err
		}
	}
	if len(l.snapshots) > 0 {
		if err := remove(ctx, h, "removed the "+l.snapshotsText(), l.snapshots...); err != nil {
			return err
		}
	}
	for _, d := range l.moved {
		if err := h.ChangeByScript(ctx, "removed the data of an interrupted move in "+d.Path, hostdata.Delete(d)); err != nil {
			return err
		}
	}
	return nil
}

func (r *Removal) keep(h *engine.Host, l leftovers) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leftovers[h.Name] = l
}

// Kept returns the data that stays although Data is set, in the order of the hosts.
func (r *Removal) Kept() (all []hostdata.Kept) {
	for _, h := range r.Hosts {
		all = append(all, r.leftovers[h.Name].kept...)
	}
	return all
}
