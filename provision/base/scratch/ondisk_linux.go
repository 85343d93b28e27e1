package scratch

import (
	"os"

	"golang.org/x/sys/unix"
)

// OnDisk returns the directory for large temporary files: /var/tmp if /tmp is in memory, unless TMPDIR is set.
func OnDisk() string {
	const other = "/var/tmp"
	var usual, disk unix.Statfs_t
	inMemory := unix.Statfs(os.TempDir(), &usual) == nil && usual.Type == unix.TMPFS_MAGIC
	usable := unix.Access(other, unix.W_OK) == nil && unix.Statfs(other, &disk) == nil && disk.Flags&^usual.Flags&unix.ST_NOEXEC == 0
	if os.Getenv("TMPDIR") == "" && inMemory && usable {
		return other
	}
	return os.TempDir()
}
