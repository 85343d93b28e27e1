//go:build plant_missing_fsync

package plant

// MissingFsync never syncs the files of the log.
const MissingFsync = true
