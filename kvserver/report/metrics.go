package report

// The names of the metrics that muster reads.
const (
	BackupComplete       = "muster_backup_complete_timestamp_seconds"
	BackupVerified       = "muster_backup_verified_timestamp_seconds"
	BackupObjectLost     = "muster_backup_object_lost_timestamp_seconds"
	BackupSnapshotFailed = "muster_backup_snapshot_failed"
	BackupPruneFailed    = "muster_backup_prune_failed"
	BackupMissing        = "muster_backup_missing_revisions"
	BackupUnseen         = "muster_backup_unseen_timestamp_seconds"
	BackupFailures       = "muster_backup_failures_total"
	BackupDamaged        = "muster_backup_damaged"
	ProcessStart         = "process_start_time_seconds"
)
