//go:build plant_commit_before_sync

package plant

// CommitBeforeSync sends early commits before the leader has synced their entries.
const CommitBeforeSync = true
