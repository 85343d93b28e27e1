package diagnosis

import (
	"fmt"
	"slices"
)

// BackupDir is what a host sees at the directory of the continuous backup.
type BackupDir struct {
	// Network reports a network file system.
	Network bool `json:",omitzero"`
	// Newest is the name of an object there; empty if it has none. Has are those of all hosts that it has, too.
	Newest string   `json:",omitzero"`
	Has    []string `json:",omitzero"`
}

// isSame needs both directions, because a copy of the directory has the older objects.
func (a BackupDir) isSame(b BackupDir) bool {
	return slices.Contains(a.Has, b.Newest) && slices.Contains(b.Has, a.Newest)
}

// sharingHosts splits the hosts that were read into those with the shared directory, and the others. That
// directory is the one on a file server, or else the one that most hosts see. Without any object, both are empty.
func sharingHosts(c *cluster) (sharing, apart []host) {
	read := only(c.hosts, func(h host) bool { return h.BackupDir.Present() })
	best := 0
	for _, h := range c.hosts {
		dir, ok := h.BackupDir.Get()
		if !ok {
			continue
		}
		same := only(read, func(other host) bool { return other.BackupDir.Is(dir.isSame) })
		rank := len(same)
		if dir.Network && rank > 0 {
			rank += len(read)
		}
		if rank > best {
			best, sharing = rank, same
		}
	}
	if best == 0 || len(read) < 2 {
		return nil, nil
	}
	if best == 1 { // it is on the disk of that host
		return nil, read
	}
	return sharing, slices.DeleteFunc(read, func(h host) bool {
		return slices.ContainsFunc(sharing, func(other host) bool { return other.Name == h.Name })
	})
}

// backupDirs names each host on which a leader would write a backup that is lost with that host.
func backupDirs(c *cluster) (found Findings) {
	if c.backup == nil {
		return nil
	}
	sharing, apart := sharingHosts(c)
	for _, h := range apart {
		dir := c.Setup.BackupTo
		f := Finding{Where: h.Name, Code: BackupNotShared, Warning: h.Name != c.backup.Writer, Needs: BackupStore, Next: status}
		f.What = fmt.Sprintf("this host does not share %s with the others", dir)
		f.Remedy = fmt.Sprintf("mount one network file system at %s on all hosts, or set backup.to to s3://BUCKET/PREFIX", dir)
		if len(sharing) > 0 {
			f.Remedy = fmt.Sprintf("mount the file system that has %s on %s, and list it in /etc/fstab", dir, names(sharing, ", "))
		}
		if c.backup.SnapshotOnly { // this host sends a snapshot in every period, because it sees no other one
			f.What, f.Warning, f.Late = f.What+", so its snapshots reach no other machine", len(sharing) > 0, len(sharing) == 0
			found = append(found, f)
			continue
		}
		if facts, ok := h.Facts.Get(); ok && facts.Restart != "" { // the sandbox of a member does not let it write to a later mount
			restart := onHost(h.Name, facts.Restart)
			f.Next, f.Remedy = restart, f.Remedy+"; after a mount, on one host at a time "+restart.run()
		}
		if f.Late = !f.Warning; f.Late {
			f.What += ", and its member leads, so the continuous backup reaches no other machine"
		} else {
			f.What += ", so the continuous backup will reach no other machine while its member leads"
		}
		found = append(found, f)
	}
	return found
}

// OfBackupDirs returns the findings of Of about the directory of the continuous backup.
func OfBackupDirs(e Evidence) Findings {
	c := newCluster(e)
	found := backupDirs(c)
	for _, r := range c.failedReads(hostBackupDir) {
		found = append(found, Finding{Where: r.Where, Code: NotRead, What: r.cause()})
	}
	return found
}

// WritesApart reports whether the leader has another directory than the one of the backup.
func (all Findings) WritesApart() bool {
	_, found := all.With(BackupNotShared).First()
	return found
}
