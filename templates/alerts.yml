# Alerts for the clusters in the jobs muster-NAME. Each names its section in the
# runbook of muster. The dashboard needs the recorded series, too.
groups:
  - name: muster
    rules:
      - record: muster:last_snapshot:timestamp_seconds
        # The metric of musterd is its start until it has sent a snapshot, and etcd only counts them. The last line outlasts a restart,
        # and ends when the cluster is no longer a target.
        expr: |-
          max by (job, cluster) (
            (muster_last_snapshot_timestamp_seconds{job=~"muster-.+"} and on (job, instance) grpc_server_handled_total{grpc_method="Snapshot", grpc_code="OK"} > 0)
            or (time() + 0 * (increase(grpc_server_handled_total{job=~"muster-.+", grpc_method="Snapshot", grpc_code="OK"}[5m]) > 0) unless on (job, instance) muster_build_info)
            or (last_over_time(muster:last_snapshot:timestamp_seconds[1d]) and on (job, cluster) up))
      - record: muster:no_snapshot_since:timestamp_seconds
        # Until a snapshot is seen, the time counts from the first look.
        expr: |-
          muster:last_snapshot:timestamp_seconds
          or (last_over_time(muster:no_snapshot_since:timestamp_seconds[1d]) and on (job, cluster) up)
          or max by (job, cluster) (muster_last_snapshot_timestamp_seconds{job=~"muster-.+"})
          or time() + 0 * max by (job, cluster) (etcd_server_has_leader{job=~"muster-.+"})
      - record: muster:client_certificate_expiry:timestamp_seconds
        # A member that a client has left still reports the certificate that it had then.
        expr: |-
          muster_client_certificate_expiry_timestamp_seconds{job=~"muster-.+"} and muster_client_certificate_seen_timestamp_seconds
          > on (cluster, client) group_left max by (cluster, client) (muster_client_certificate_seen_timestamp_seconds) - 120
      - record: muster:alarm
        # etcd's metric for alarms counts requests, and is lost in a restart. So the answers to its clients count instead.
        expr: |-
          max by (job, cluster, alarm_type) (etcd_debugging_server_alarms{job=~"muster-.+"} and on (job, instance) muster_build_info)
          or sgn(sum by (job, cluster, alarm_type) (
            label_replace(rate(grpc_server_handled_total{job=~"muster-.+", grpc_method=~"Put|Txn|LeaseGrant", grpc_code="ResourceExhausted"}[3m]), "alarm_type", "NOSPACE", "", "")
            or label_replace(rate(grpc_server_handled_total{job=~"muster-.+", grpc_method=~"Put|Txn|LeaseGrant", grpc_code="DataLoss"}[3m]), "alarm_type", "CORRUPT", "", "")))
          unless on (job, cluster) (
            muster_build_info{job=~"muster-.+"} or rate(grpc_server_handled_total{job=~"muster-.+", grpc_method=~"Put|LeaseGrant", grpc_code="OK"}[3m]) > 0)
      - alert: MusterQuorumLost
        expr: max by (cluster) (etcd_server_has_leader{job=~"muster-.+"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} has no quorum among the members that answer
          description: None of them has a leader, so they refuse writes. Run muster status and muster logs.
          runbook: docs/runbook.md#musterquorumlost
      - alert: MusterUnreachable
        expr: max by (cluster) (up{job=~"muster-.+"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Prometheus reaches no member of cluster {{ $labels.cluster }}
          description: It is unknown whether the cluster serves, and no other alert can fire. Run muster status.
          runbook: docs/runbook.md#musterunreachable
      - alert: MusterNoLeader
        expr: etcd_server_has_leader{job=~"muster-.+"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Member {{ or $labels.host $labels.instance }} of cluster {{ $labels.cluster }} has no leader
          description: The member cannot serve writes. Run muster doctor.
          runbook: docs/runbook.md#musternoleader
      - alert: MusterMemberDown
        expr: up{job=~"muster-.+"} == 0 and on (cluster) max by (cluster) (up{job=~"muster-.+"}) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: Member {{ or $labels.host $labels.instance }} of cluster {{ $labels.cluster }} does not answer
          description: Run muster status. If the host is lost, run muster replace {{ or $labels.host "HOST" }} --cluster {{ $labels.cluster }}.
          runbook: docs/runbook.md#mustermemberdown
      - alert: MusterNoSpaceAlarm
        expr: max by (cluster) (muster:alarm{job=~"muster-.+", alarm_type="NOSPACE"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} refuses writes (alarm NOSPACE)
          description: The quota or the disks are full. Run muster status.
          runbook: docs/runbook.md#musternospacealarm
      - alert: MusterCorruptAlarm
        expr: max by (cluster) (muster:alarm{job=~"muster-.+", alarm_type="CORRUPT"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} refuses writes (alarm CORRUPT)
          description: The data of a member differs from that of the others. Run muster status.
          runbook: docs/runbook.md#mustercorruptalarm
      - alert: MusterWrongData
        expr: max by (cluster, member) (muster_wrong_data{job=~"muster-.+"}) > 0
        labels: {severity: critical}
        annotations:
          summary: The data of {{ or $labels.member "a member" }} in cluster {{ $labels.cluster }} is wrong
          description: Run muster status{{ with $labels.member }}, and then muster replace {{ . }} --cluster {{ $labels.cluster }} if status advises it{{ end }}.
          runbook: docs/runbook.md#musterwrongdata
      - alert: MusterHistoriesDiffer
        expr: max by (cluster) (muster_history_conflicts{job=~"muster-.+"}) > 0
        labels: {severity: critical}
        annotations:
          summary: The members of cluster {{ $labels.cluster }} have different timelines
          description: A disk was rolled back or copied, and acknowledged writes may be missing. Run muster status.
          runbook: docs/runbook.md#musterhistoriesdiffer
      - alert: MusterClusterBehindBackup
        expr: max by (cluster) (muster_backup_missing_revisions{job=~"muster-.+"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} lacks writes that its continuous backup has
          description: The cluster was rolled back by {{ $value }} revisions. Run muster status.
          runbook: docs/runbook.md#musterclusterbehindbackup
      - alert: MusterDiskAlmostFull
        expr: muster_disk_free_bytes{job=~"muster-.+"} / muster_disk_size_bytes{job=~"muster-.+"} < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ or $labels.host $labels.instance }} in cluster {{ $labels.cluster }} has {{ $value | humanizePercentage }} free
          description: A member with a full disk stops. Run muster doctor.
          runbook: docs/runbook.md#musterdiskalmostfull
      - alert: MusterLeaderChanges
        expr: max by (cluster) (increase(etcd_server_leader_changes_seen_total{job=~"muster-.+"}[1h])) > 4
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.cluster }} has elected a leader {{ printf "%.0f" $value }} times in an hour
          description: The disks or the network are too slow for the election timeout. Run muster doctor.
          runbook: docs/runbook.md#musterleaderchanges
      - alert: MusterSlowDisk
        expr: histogram_quantile(0.99, sum by (cluster, host, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~"muster-.+"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ or $labels.host $labels.instance }} in cluster {{ $labels.cluster }} is slow
          description: The 99th percentile of an fsync is {{ $value | humanizeDuration }}. Every write waits for it.
          runbook: docs/runbook.md#musterslowdisk
      - alert: MusterSlowWrites
        expr: histogram_quantile(0.99, sum by (cluster, host, instance, le) (rate(muster_write_duration_seconds_bucket{job=~"muster-.+"}[5m]) or rate(etcd_server_request_duration_seconds_bucket{job=~"muster-.+", type=~"Put|DeleteRange|Txn"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Writes through {{ or $labels.host $labels.instance }} in cluster {{ $labels.cluster }} are slow
          description: The 99th percentile is {{ $value | humanizeDuration }}. Run muster doctor.
          runbook: docs/runbook.md#musterslowwrites
      - alert: MusterDatabaseAlmostFull
        # etcd compares the size of its file with the quota, and musterd the bytes in use.
        expr: ((etcd_mvcc_db_total_size_in_bytes{job=~"muster-.+"} unless on (job, instance) muster_build_info{job=~"muster-.+"}) or etcd_mvcc_db_total_size_in_use_in_bytes{job=~"muster-.+"}) / etcd_server_quota_backend_bytes{job=~"muster-.+"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The database of cluster {{ $labels.cluster }} is {{ $value | humanizePercentage }} full
          description: At 100% the cluster refuses writes (NOSPACE). Run muster status.
          runbook: docs/runbook.md#musterdatabasealmostfull
      - alert: MusterGrowthLimited
        expr: max by (cluster, resource, cause) (muster_growth_limited{job=~"muster-.+"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} refuses the growth of {{ $labels.resource }}
          description: Its {{ $labels.cause }} have almost filled the quota. Run muster top.
          runbook: docs/runbook.md#mustergrowthlimited
      - alert: MusterWatchDelayed
        expr: muster_watch_delay_seconds{job=~"muster-.+"} > 3
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A watch on {{ or $labels.host $labels.instance }} in cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} late
          description: A kube-apiserver with a late watch sends its lists to the members. Run muster top.
          runbook: docs/runbook.md#musterwatchdelayed
      - alert: MusterCertificateExpires
        expr: muster_certificate_expiry_timestamp_seconds{job=~"muster-.+"} - time() < 14 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.certificate }} certificate of {{ or $labels.host $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: Run muster certs renew --cluster {{ $labels.cluster }}, and repair the job that should have done that.
          runbook: docs/runbook.md#mustercertificateexpires
      - alert: MusterClientCertificateExpires
        # A short lifetime gets a warning only in its last sixth.
        expr: |-
          min by (cluster, client) (muster:client_certificate_expiry:timestamp_seconds - time()
          < clamp_max((muster:client_certificate_expiry:timestamp_seconds - muster_client_certificate_start_timestamp_seconds) / 6, 14 * 24 * 3600))
        labels: {severity: warning}
        annotations:
          summary: The certificate of the client {{ $labels.client }} of cluster {{ $labels.cluster }} expires in {{ $value | humanizeDuration }}
          description: Run muster status for its address, and for the command that writes a new one.
          runbook: docs/runbook.md#musterclientcertificateexpires
      - alert: MusterBackupOld
        expr: time() - max by (cluster) (muster:no_snapshot_since:timestamp_seconds{job=~"muster-.+"}) > 2 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.cluster }} has had no snapshot for {{ $value | humanizeDuration }}
          description: Run muster backup, and check the schedule under backup in the inventory.
          runbook: docs/runbook.md#musterbackupold
      - alert: MusterContinuousBackupDamaged
        expr: max by (cluster) (muster_backup_damaged{job=~"muster-.+"}) > 0
        labels: {severity: critical}
        annotations:
          summary: The continuous backup of cluster {{ $labels.cluster }} cannot be restored
          description: The log of a member has the reason. Run muster logs.
          runbook: docs/runbook.md#mustercontinuousbackupdamaged
      - alert: MusterContinuousBackupBehind
        expr: time() - max by (cluster) (muster_backup_complete_timestamp_seconds{job=~"muster-.+"}) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The continuous backup of cluster {{ $labels.cluster }} lacks the newest writes
          description: Run muster status to see the error of the backup location.
          runbook: docs/runbook.md#mustercontinuousbackupbehind
      - alert: MusterBackupNotShared
        # The leader has completed the backup after the writes that this member does not find in it.
        expr: |-
          (muster_backup_unseen_timestamp_seconds{job=~"muster-.+"} > 0) + 60
          < on (job, cluster) group_left max by (job, cluster) (muster_backup_complete_timestamp_seconds)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The leader of cluster {{ $labels.cluster }} writes a backup that {{ or $labels.host $labels.instance }} does not see
          description: The backup may be on the disk of the leader. Run muster status to see which host lacks the mount.
          runbook: docs/runbook.md#musterbackupnotshared
