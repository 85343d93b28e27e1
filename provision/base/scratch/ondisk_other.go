//go:build !linux

package scratch

import "os"

// OnDisk returns the directory for large temporary files.
func OnDisk() string { return os.TempDir() }
