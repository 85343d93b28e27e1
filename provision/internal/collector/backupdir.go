package collector

import (
	"context"
	_ "embed"
	"path"
	"regexp"
	"slices"
	"strings"

	"muster/provision/internal/diagnosis"
	"muster/provision/remote"
)

// backupDirScript prints which of the objects $3... the directory $2 has. Without them it prints the type of the file
// system, and the newest object. It repeats that as the user $1, because a file server may give root no rights.
//
//go:embed scripts/backupdir.sh
var backupDirScript string

// networkType has the names that stat gives to file systems which several machines can mount.
var networkType = regexp.MustCompile(`^(nfs|smb|cifs|ceph|fuse|gfs|ocfs2|lustre|gpfs|v9fs|afs)`)

func (h *Host) lookAtBackupDir(ctx context.Context, dir string, objects ...string) (fileSystem string, found []string, err error) {
	sections, err := h.run(ctx, remote.Command{
		Label: "look at " + dir, Script: backupDirScript, Args: append([]string{h.Want.Account.User, dir}, objects...),
	})
	return sections.Get("type").Text(), sections.Named("object").Subjects(), err
}

// readBackupDirs has each host name its newest object, and then look for those of the others. That writes nothing, and a
// file server answers for a name that is new to the host, whereas the host may have cached a list.
func (c *reader) readBackupDirs(ctx context.Context) {
	dir := c.Setup.BackupTo
	if !path.IsAbs(dir) || c.Setup.ReadOnlyLocation || len(c.hosts) < 2 {
		return
	}
	c.each(func(h *Host, to *diagnosis.Host) {
		// The inventory may be ahead of the unit, except at the end of an operation.
		usesDir := !c.o.Inspects || to.UploadStatus.Present() || strings.Contains(h.Facts.Files[h.unit().Path].Text, dir)
		if h.Remote == nil || !usesDir || needRoot(h.Remote) != nil {
			return
		}
		fileSystem, newest, err := h.lookAtBackupDir(ctx, dir)
		to.BackupDir = readingOf(diagnosis.BackupDir{Network: networkType.MatchString(fileSystem), Newest: strings.Join(newest, "")}, err)
	})
	var objects []string
	for _, h := range c.Hosts {
		if newest := h.BackupDir.OrZero().Newest; newest != "" && !slices.Contains(objects, newest) {
			objects = append(objects, newest)
		}
	}
	c.each(func(h *Host, to *diagnosis.Host) {
		seen := to.BackupDir.OrZero()
		if !to.BackupDir.Present() || len(objects) == 0 {
			return
		}
		var err error
		if seen.Has = objects; !slices.Equal(objects, []string{seen.Newest}) {
			_, seen.Has, err = h.lookAtBackupDir(ctx, dir, objects...)
		}
		to.BackupDir = readingOf(seen, err)
	})
}

// ReadBackupDirs reads only what diagnosis.OfBackupDirs needs, after an operation that has installed the units.
func ReadBackupDirs(ctx context.Context, s Target) diagnosis.Evidence {
	c := newReader(s)
	c.Setup.BackupTo, c.Setup.SnapshotOnly = s.Cluster.Backup.To, s.Cluster.SendsSnapshots()
	c.each(func(h *Host, to *diagnosis.Host) {
		to.Facts = readingOf(diagnosis.Facts{Restart: restartCommand(h.unit().Name, "")}, nil)
	})
	c.readBackupDirs(ctx)
	return c.Evidence
}
