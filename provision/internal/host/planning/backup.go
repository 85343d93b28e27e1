package planning

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/plan"
)

// BackupStale says that the units of a host's backups differ from what they
// should be, are there and should not be, or do not run.
func BackupStale(paths desired.Paths, want *desired.Backup, have actual.Facts) bool {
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
func BackupLeftovers(want desired.Paths, have actual.Facts) []string {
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
			c.add(plan.RemoveBackupUnit, plan.Remove, plan.Unit, path)
		}
		return
	}
	sender := c.Want.Paths.Sender
	_, unwanted := c.Have.Files[sender]
	if unwanted = unwanted && !slices.ContainsFunc(c.Want.Binaries, func(b desired.Binary) bool { return b.Path == sender }); unwanted {
		c.add(plan.RemoveBackupUnit, plan.Remove, plan.File, sender) // that stops the timer
	}
	send := c.Want.Paths.SendUnit()
	if _, has := c.Have.Files[send]; has && !slices.ContainsFunc(want.Files, func(f desired.File) bool { return f.Path == send }) {
		c.add(plan.RemoveBackupUnit, plan.Remove, plan.Unit, send)
		unwanted = true
	}
	c.directory(plan.MakeDirectory, want.Directory)
	for _, f := range want.Files {
		c.file(f, plan.WriteBackupUnit)
	}
	if unwanted || BackupStale(c.Want.Paths, want, c.Have) {
		c.add(plan.StartBackupTimer, plan.Start, plan.Service, c.Want.Paths.BackupTimer)
	}
}
