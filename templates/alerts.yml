# Alerts for the clusters that prometheus.yml scrapes. Each links to its section in the
# runbook of muster.
groups:
  - name: muster
    rules:
      - alert: MusterQuorumLost
        expr: sum by (cluster) (up{job=~"muster-.+"}) <= count by (cluster) (up{job=~"muster-.+"}) / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} has no quorum and refuses writes
          description: Only {{ $value }} members answer. Run muster status and muster logs.
          runbook_url: docs/runbook.md#musterquorumlost
      - alert: MusterNoLeader
        expr: etcd_server_has_leader{job=~"muster-.+"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} of cluster {{ $labels.cluster }} has no leader
          description: The member cannot serve writes. Run muster doctor.
          runbook_url: docs/runbook.md#musternoleader
      - alert: MusterMemberDown
        expr: up{job=~"muster-.+"} == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} of cluster {{ $labels.cluster }} does not answer
          description: Run muster status. If the host is lost, run muster replace HOST.
          runbook_url: docs/runbook.md#mustermemberdown
      - alert: MusterNoSpaceAlarm
        expr: max by (cluster) (etcd_debugging_server_alarms{job=~"muster-.+", alarm_type="NOSPACE"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} refuses writes (alarm NOSPACE)
          description: The quota or the disks are full. Run muster status.
          runbook_url: docs/runbook.md#musternospacealarm
      - alert: MusterCorruptAlarm
        expr: max by (cluster) (etcd_debugging_server_alarms{job=~"muster-.+", alarm_type="CORRUPT"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} refuses writes (alarm CORRUPT)
          description: The data of a member differs from that of the others. Run muster status.
          runbook_url: docs/runbook.md#mustercorruptalarm
      - alert: MusterWrongData
        expr: max by (cluster, member) (muster_wrong_data{job=~"muster-.+"}) > 0
        labels: {severity: critical}
        annotations:
          summary: The data of {{ or $labels.member "a member" }} in cluster {{ $labels.cluster }} is wrong
          description: Run muster status{{ with $labels.member }}, and then muster replace {{ . }} --cluster {{ $labels.cluster }} if status advises it{{ end }}.
          runbook_url: docs/runbook.md#musterwrongdata
      - alert: MusterHistoriesDiffer
        expr: max by (cluster) (muster_history_conflicts{job=~"muster-.+"}) > 0
        labels: {severity: critical}
        annotations:
          summary: The members of cluster {{ $labels.cluster }} have different histories
          description: A disk was set back or copied, and acknowledged writes may be missing. Run muster status.
          runbook_url: docs/runbook.md#musterhistoriesdiffer
      - alert: MusterClusterBehindBackup
        expr: max by (cluster) (muster_backup_missing_revisions{job=~"muster-.+"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} lacks writes that its continuous backup has
          description: The cluster was set back by {{ $value }} revisions. Run muster status.
          runbook_url: docs/runbook.md#musterclusterbehindbackup
      - alert: MusterDiskAlmostFull
        expr: muster_disk_free_bytes{job=~"muster-.+"} / muster_disk_size_bytes{job=~"muster-.+"} < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} in cluster {{ $labels.cluster }} has {{ $value | humanizePercentage }} free
          description: A member with a full disk stops. Run muster doctor.
          runbook_url: docs/runbook.md#musterdiskalmostfull
      - alert: MusterLeaderChanges
        expr: max by (cluster) (increase(etcd_server_leader_changes_seen_total{job=~"muster-.+"}[1h])) > 4
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.cluster }} has elected a leader {{ printf "%.0f" $value }} times in an hour
          description: The disks or the network are too slow for the election timeout. Run muster doctor.
          runbook_url: docs/runbook.md#musterleaderchanges
      - alert: MusterSlowDisk
        expr: histogram_quantile(0.99, sum by (cluster, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~"muster-.+"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} in cluster {{ $labels.cluster }} is slow
          description: The 99th percentile of a sync is {{ $value | humanizeDuration }}. Every write waits for it.
          runbook_url: docs/runbook.md#musterslowdisk
      - alert: MusterSlowWrites
        expr: histogram_quantile(0.99, sum by (cluster, instance, le) (rate(muster_write_duration_seconds_bucket{job=~"muster-.+"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Writes through {{ $labels.instance }} in cluster {{ $labels.cluster }} are slow
          description: The 99th percentile is {{ $value | humanizeDuration }}. Run muster doctor.
          runbook_url: docs/runbook.md#musterslowwrites
      - alert: MusterDatabaseAlmostFull
        # etcd compares the size of its file with the quota, and musterd the bytes in use.
        expr: ((etcd_mvcc_db_total_size_in_bytes{job=~"muster-.+"} unless on (job, instance) muster_build_info{job=~"muster-.+"}) or etcd_mvcc_db_total_size_in_use_in_bytes{job=~"muster-.+"}) / etcd_server_quota_backend_bytes{job=~"muster-.+"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The database of cluster {{ $labels.cluster }} is {{ $value | humanizePercentage }} full
          description: At 100% the cluster refuses writes (NOSPACE). Run muster status.
          runbook_url: docs/runbook.md#musterdatabasealmostfull
      - alert: MusterGrowthLimited
        expr: max by (cluster, resource, cause) (muster_growth_limited{job=~"muster-.+"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} refuses the growth of {{ $labels.resource }}
          description: Its {{ $labels.cause }} have almost filled the quota. Run muster top.
          runbook_url: docs/runbook.md#mustergrowthlimited
      - alert: MusterWatchDelayed
        expr: muster_watch_delay_seconds{job=~"muster-.+"} > 3
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A watch on {{ $labels.instance }} in cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} late
          description: A kube-apiserver with a late watch sends its lists to the store. Run muster top.
          runbook_url: docs/runbook.md#musterwatchdelayed
      - alert: MusterCertificateExpires
        expr: muster_certificate_expiry_timestamp_seconds{job=~"muster-.+"} - time() < 14 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: Run muster certs renew.
          runbook_url: docs/runbook.md#mustercertificateexpires
      - alert: MusterBackupOld
        expr: time() - max by (cluster) (muster_last_snapshot_timestamp_seconds{job=~"muster-.+"}) > 2 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: The last backup of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} old
          description: Run muster backup, and check the schedule under backup in the inventory.
          runbook_url: docs/runbook.md#musterbackupold
      - alert: MusterContinuousBackupDamaged
        expr: max by (cluster) (muster_backup_damaged{job=~"muster-.+"}) > 0
        labels: {severity: critical}
        annotations:
          summary: The continuous backup of cluster {{ $labels.cluster }} cannot be restored
          description: The log of a member has the reason. Run muster logs.
          runbook_url: docs/runbook.md#mustercontinuousbackupdamaged
      - alert: MusterContinuousBackupBehind
        expr: time() - max by (cluster) (muster_backup_complete_timestamp_seconds{job=~"muster-.+"}) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The continuous backup of cluster {{ $labels.cluster }} lacks the newest writes
          description: Run muster status to see the error of the store.
          runbook_url: docs/runbook.md#mustercontinuousbackupbehind
