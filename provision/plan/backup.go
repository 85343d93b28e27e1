package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"muster/provision/desired"
	"muster/provision/observed"
)

// BackupStale says that the units of a host's backups differ from what they
// should be, are there and should not be, or do not run.
func BackupStale(paths desired.Paths, want *desired.Backup, have observed.Facts) bool {
	if want == nil {
		return len(BackupLeftovers(paths, have)) > 0
	}
	for _, f := range want.Files {
		sum := sha256.Sum256(f.Content)
		if have.Files[f.Path].SHA256 != hex.EncodeToString(sum[:]) {
			return true
		}
	}
	return !have.Timer.Active || !have.Timer.Enabled
}

// BackupLeftovers are the units of backups that a host has, and the program that sends them, by path.
func BackupLeftovers(want desired.Paths, have observed.Facts) []string {
	var paths []string
	for _, path := range append(want.BackupUnits(), want.Sender) {
		if _, exists := have.Files[path]; exists {
			paths = append(paths, path)
		}
	}
	return paths
}

func (c *comparison) backup() {
	want := c.Want.Backup
	if want == nil {
		for _, path := range BackupLeftovers(c.Want.Paths, c.Have) {
			c.add(RemoveBackupUnit, Remove, Unit, path)
		}
		return
	}
	sender := c.Want.Paths.Sender
	_, unwanted := c.Have.Files[sender]
	if unwanted = unwanted && !slices.ContainsFunc(c.Want.Binaries, func(b desired.Binary) bool { return b.Path == sender }); unwanted {
		c.add(RemoveBackupUnit, Remove, File, sender) // that stops the timer
	}
	c.directory(MakeDirectory, want.Directory)
	for _, f := range want.Files {
		c.file(f, WriteBackupUnit)
	}
	if unwanted || BackupStale(c.Want.Paths, want, c.Have) {
		c.add(StartBackupTimer, Start, Service, c.Want.Paths.BackupTimer)
	}
}
