# promtool test rules templates/testdata/alerts.test.yml
rule_files: [../alerts.yml]
evaluation_interval: 1m
tests:
  - name: failed scrapes are no lost quorum
    interval: 1m
    input_series:
      - series: up{job="muster-prod", cluster="prod", instance="a:2379", host="a"}
        values: 1x14 0x5
      - series: etcd_server_has_leader{job="muster-prod", cluster="prod", instance="a:2379", host="a"}
        values: 1x14 stale
      - series: up{job="muster-prod", cluster="prod", instance="b:2379", host="b"}
        values: 1x4 0x15
      - series: up{job="muster-prod", cluster="prod", instance="c:2379", host="c"}
        values: 1x9 0x10
      - series: up{job="other", instance="x"}
        values: 0x20
    alert_rule_test:
      - eval_time: 9m
        alertname: MusterMemberDown
        exp_alerts:
          - exp_labels: {severity: warning, job: muster-prod, cluster: prod, instance: "b:2379", host: b}
            exp_annotations:
              summary: Member b of cluster prod does not answer
              description: Run muster status. If the host is lost, run muster replace b --cluster prod.
              runbook: docs/runbook.md#mustermemberdown
      - {eval_time: 13m, alertname: MusterQuorumLost}
      - {eval_time: 13m, alertname: MusterUnreachable}
      - {eval_time: 19m, alertname: MusterQuorumLost}
      - {eval_time: 19m, alertname: MusterMemberDown}
      - eval_time: 19m
        alertname: MusterUnreachable
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: Prometheus reaches no member of cluster prod
              description: It is unknown whether the cluster serves, and no other alert can fire. Run muster status.
              runbook: docs/runbook.md#musterunreachable
  - name: closed peer ports
    interval: 1m
    input_series:
      - series: up{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 1x20
      - series: etcd_server_has_leader{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 1x4 0x15
      - series: etcd_server_has_leader{job="muster-prod", cluster="prod", instance="b:2379"}
        values: 1x9 0x10
    alert_rule_test:
      - {eval_time: 8m, alertname: MusterQuorumLost}
      - eval_time: 12m
        alertname: MusterQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: Cluster prod has no quorum among the members that answer
              description: None of them has a leader, so they refuse writes. Run muster status and muster logs.
              runbook: docs/runbook.md#musterquorumlost
  - name: the last snapshot outlasts a restart, and a start is no snapshot
    interval: 1m
    input_series:
      - series: muster_build_info{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 1x30
      - series: muster_last_snapshot_timestamp_seconds{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 0x4 290x9 890x15
      - series: grpc_server_handled_total{job="muster-prod", cluster="prod", instance="a:2379", grpc_method="Snapshot", grpc_code="OK"}
        values: 0x4 1x9 0x15
      - series: grpc_server_handled_total{job="muster-etcd", cluster="etcd", instance="b:2379", grpc_method="Snapshot", grpc_code="OK"}
        values: 0x4 1x9 0x15
      - {series: 'up{job="muster-prod", cluster="prod", instance="a:2379"}', values: 1x14 0 1x14}
      - {series: 'up{job="muster-etcd", cluster="etcd", instance="b:2379"}', values: 1x14 0 1x14}
    promql_expr_test:
      - {expr: "muster:last_snapshot:timestamp_seconds", eval_time: 3m, exp_samples: []}
      - expr: floor(muster:last_snapshot:timestamp_seconds / 290)
        eval_time: 25m
        exp_samples:
          - {labels: '{job="muster-prod", cluster="prod"}', value: 1}
          - {labels: '{job="muster-etcd", cluster="etcd"}', value: 1}
  - name: a client gets a new certificate, and goes to another member
    interval: 1m
    input_series:
      - series: muster_client_certificate_start_timestamp_seconds{job="muster-prod", cluster="prod", instance="a:2379", client="app"}
        values: 0x70
      - series: muster_client_certificate_expiry_timestamp_seconds{job="muster-prod", cluster="prod", instance="a:2379", client="app"}
        values: 3600x70
      - series: muster_client_certificate_seen_timestamp_seconds{job="muster-prod", cluster="prod", instance="a:2379", client="app"}
        values: 0+60x55 3300x14
      - series: muster_client_certificate_start_timestamp_seconds{job="muster-prod", cluster="prod", instance="b:2379", client="app"}
        values: _x56 3300x14
      - series: muster_client_certificate_expiry_timestamp_seconds{job="muster-prod", cluster="prod", instance="b:2379", client="app"}
        values: _x56 6900x14
      - series: muster_client_certificate_seen_timestamp_seconds{job="muster-prod", cluster="prod", instance="b:2379", client="app"}
        values: _x56 3360+60x14
    alert_rule_test:
      - {eval_time: 45m, alertname: MusterClientCertificateExpires}
      - eval_time: 55m
        alertname: MusterClientCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, client: app}
            exp_annotations:
              summary: The certificate of the client app of cluster prod expires in 5m 0s
              description: Run muster status for its address, and for the command that writes a new one.
              runbook: docs/runbook.md#musterclientcertificateexpires
      - {eval_time: 59m, alertname: MusterClientCertificateExpires}
  - name: no leader
    interval: 1m
    input_series:
      - series: etcd_server_has_leader{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 1x4 0x5
    alert_rule_test:
      - eval_time: 4m
        alertname: MusterNoLeader
      - eval_time: 7m
        alertname: MusterNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: muster-prod, cluster: prod, instance: "a:2379"}
            exp_annotations:
              summary: Member a:2379 of cluster prod has no leader
              description: The member cannot serve writes. Run muster doctor.
              runbook: docs/runbook.md#musternoleader
  - name: many elections
    interval: 10m
    input_series:
      - series: etcd_server_leader_changes_seen_total{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 1+0x6 2+2x6
    alert_rule_test:
      - eval_time: 50m
        alertname: MusterLeaderChanges
      - eval_time: 2h
        alertname: MusterLeaderChanges
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations:
              summary: Cluster prod has elected a leader 11 times in an hour
              description: The disks or the network are too slow for the election timeout. Run muster doctor.
              runbook: docs/runbook.md#musterleaderchanges
  - name: a slow disk and slow writes
    interval: 1m
    input_series:
      - series: etcd_disk_wal_fsync_duration_seconds_bucket{job="muster-prod", cluster="prod", instance="a:2379", le="0.512"}
        values: 0x30
      - series: etcd_disk_wal_fsync_duration_seconds_bucket{job="muster-prod", cluster="prod", instance="a:2379", le="1.024"}
        values: 0+10x30
      - series: etcd_disk_wal_fsync_duration_seconds_bucket{job="muster-prod", cluster="prod", instance="a:2379", le="+Inf"}
        values: 0+10x30
      - series: muster_write_duration_seconds_bucket{job="muster-prod", cluster="prod", instance="a:2379", le="1"}
        values: 0+10x30
      - series: muster_write_duration_seconds_bucket{job="muster-prod", cluster="prod", instance="a:2379", le="+Inf"}
        values: 0+10x30
    alert_rule_test:
      - eval_time: 25m
        alertname: MusterSlowWrites
      - eval_time: 25m
        alertname: MusterSlowDisk
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, instance: "a:2379"}
            exp_annotations:
              summary: The disk of a:2379 in cluster prod is slow
              description: The 99th percentile of an fsync is 1.019s. Every write waits for it.
              runbook: docs/runbook.md#musterslowdisk
  - name: free pages count only for etcd
    interval: 1m
    input_series:
      - series: etcd_mvcc_db_total_size_in_bytes{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 90x20
      - series: etcd_mvcc_db_total_size_in_use_in_bytes{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 10x20
      - series: etcd_server_quota_backend_bytes{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 100x20
      - series: etcd_mvcc_db_total_size_in_bytes{job="muster-prod", cluster="prod", instance="b:2379"}
        values: 90x20
      - series: etcd_mvcc_db_total_size_in_use_in_bytes{job="muster-prod", cluster="prod", instance="b:2379"}
        values: 10x20
      - series: etcd_server_quota_backend_bytes{job="muster-prod", cluster="prod", instance="b:2379"}
        values: 100x20
      - series: muster_build_info{job="muster-prod", cluster="prod", instance="b:2379"}
        values: 1x20
    alert_rule_test:
      - eval_time: 15m
        alertname: MusterDatabaseAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, job: muster-prod, cluster: prod, instance: "a:2379"}
            exp_annotations:
              summary: The database of cluster prod is 90% full
              description: At 100% the cluster refuses writes (NOSPACE). Run muster status.
              runbook: docs/runbook.md#musterdatabasealmostfull
  - name: an almost full database
    interval: 1m
    input_series:
      - series: etcd_mvcc_db_total_size_in_use_in_bytes{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 90x20
      - series: etcd_server_quota_backend_bytes{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 100x20
    alert_rule_test:
      - eval_time: 15m
        alertname: MusterDatabaseAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, job: muster-prod, cluster: prod, instance: "a:2379"}
            exp_annotations:
              summary: The database of cluster prod is 90% full
              description: At 100% the cluster refuses writes (NOSPACE). Run muster status.
              runbook: docs/runbook.md#musterdatabasealmostfull
  - interval: 1m
    input_series:
      - series: 'muster_backup_complete_timestamp_seconds{job="muster-prod",cluster="prod",instance="a:2379"}'
        values: 0x60
      - series: 'muster_backup_complete_timestamp_seconds{job="muster-prod",cluster="prod",instance="b:2379"}'
        values: 0+60x20 1200x40
    alert_rule_test:
      - eval_time: 20m
        alertname: MusterContinuousBackupBehind
      - eval_time: 40m
        alertname: MusterContinuousBackupBehind
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations:
              summary: The continuous backup of cluster prod lacks the newest writes
              description: Run muster status to see the error of the backup location.
              runbook: docs/runbook.md#mustercontinuousbackupbehind
  - interval: 1m
    input_series:
      - series: 'muster_backup_damaged{job="muster-prod",cluster="prod",instance="a:2379"}'
        values: 0x10 1x10
    alert_rule_test:
      - eval_time: 5m
        alertname: MusterContinuousBackupDamaged
      - eval_time: 15m
        alertname: MusterContinuousBackupDamaged
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: The continuous backup of cluster prod cannot be restored
              description: The log of a member has the reason. Run muster logs.
              runbook: docs/runbook.md#mustercontinuousbackupdamaged
  - name: alarms, which every member reports
    interval: 1m
    input_series:
      - series: etcd_debugging_server_alarms{job="muster-prod", cluster="prod", instance="a:2379", server_id="1f", alarm_type="NOSPACE"}
        values: _x2 1x2 stale
      - series: etcd_debugging_server_alarms{job="muster-prod", cluster="prod", instance="b:2379", server_id="1f", alarm_type="NOSPACE"}
        values: _x2 1x2 stale
      - series: etcd_debugging_server_alarms{job="muster-prod", cluster="prod", instance="a:2379", server_id="2a", alarm_type="CORRUPT"}
        values: _x7 1x2
      - series: muster_build_info{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 1x10
      - series: muster_build_info{job="muster-prod", cluster="prod", instance="b:2379"}
        values: 1x10
    alert_rule_test:
      - eval_time: 3m
        alertname: MusterNoSpaceAlarm
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: Cluster prod refuses writes (alarm NOSPACE)
              description: The quota or the disks are full. Run muster status.
              runbook: docs/runbook.md#musternospacealarm
      - eval_time: 3m
        alertname: MusterCorruptAlarm
      - eval_time: 8m
        alertname: MusterNoSpaceAlarm
      - eval_time: 8m
        alertname: MusterCorruptAlarm
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: Cluster prod refuses writes (alarm CORRUPT)
              description: The data of a member differs from that of the others. Run muster status.
              runbook: docs/runbook.md#mustercorruptalarm
  - name: etcd, whose metric for alarms outlasts the repair, and is lost in a restart
    interval: 1m
    input_series:
      - series: etcd_debugging_server_alarms{job="muster-prod", cluster="prod", instance="a:2379", server_id="1f", alarm_type="NOSPACE"}
        values: 7x9 stale
      - series: grpc_server_handled_total{job="muster-prod", cluster="prod", instance="a:2379", grpc_method="Txn", grpc_code="ResourceExhausted"}
        values: 0x9 0+5x10 50+1x10
      - series: grpc_server_handled_total{job="muster-prod", cluster="prod", instance="a:2379", grpc_method="LeaseGrant", grpc_code="OK"}
        values: 0+1x9 0x10 1+1x10
    alert_rule_test:
      - eval_time: 8m
        alertname: MusterNoSpaceAlarm
      - eval_time: 18m
        alertname: MusterNoSpaceAlarm
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: Cluster prod refuses writes (alarm NOSPACE)
              description: The quota or the disks are full. Run muster status.
              runbook: docs/runbook.md#musternospacealarm
      - eval_time: 18m
        alertname: MusterCorruptAlarm
      # "too many requests" has the same code, but other writes succeed.
      - eval_time: 28m
        alertname: MusterNoSpaceAlarm
  - name: wrong data
    interval: 1m
    input_series:
      - series: muster_wrong_data{job="muster-prod", cluster="prod", instance="a:2379", member="c"}
        values: 1x2
      - series: muster_wrong_data{job="muster-prod", cluster="prod", instance="b:2379", member="c"}
        values: 1x2
      - series: muster_wrong_data{job="muster-test", cluster="test", instance="d:2379"}
        values: 1x2
    alert_rule_test:
      - eval_time: 1m
        alertname: MusterWrongData
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod, member: c}
            exp_annotations:
              summary: The data of c in cluster prod is wrong
              description: Run muster status, and then muster replace c --cluster prod if status advises it.
              runbook: docs/runbook.md#musterwrongdata
          - exp_labels: {severity: critical, cluster: test}
            exp_annotations:
              summary: The data of a member in cluster test is wrong
              description: Run muster status.
              runbook: docs/runbook.md#musterwrongdata
  - name: noisy neighbours
    interval: 1m
    input_series:
      - series: muster_growth_limited{job="muster-prod", cluster="prod", instance="a:2379", resource="/registry/events/", cause="new keys"}
        values: 1x5
      - series: muster_watch_delay_seconds{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 9 0 5x3
    alert_rule_test:
      - eval_time: 1m
        alertname: MusterGrowthLimited
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod, resource: /registry/events/, cause: new keys}
            exp_annotations:
              summary: Cluster prod refuses the growth of /registry/events/
              description: Its new keys have almost filled the quota. Run muster top.
              runbook: docs/runbook.md#mustergrowthlimited
      - eval_time: 3m
        alertname: MusterWatchDelayed
      - eval_time: 5m
        alertname: MusterWatchDelayed
        exp_alerts:
          - exp_labels: {severity: warning, job: muster-prod, cluster: prod, instance: "a:2379"}
            exp_annotations:
              summary: A watch on a:2379 in cluster prod is 5s late
              description: A kube-apiserver with a late watch sends its lists to the members. Run muster top.
              runbook: docs/runbook.md#musterwatchdelayed
  - name: differing histories
    interval: 1m
    input_series:
      - series: muster_history_conflicts{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 0x2 2x2
      - series: muster_backup_missing_revisions{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 0x2 40x2
    alert_rule_test:
      - eval_time: 2m
        alertname: MusterHistoriesDiffer
      - eval_time: 2m
        alertname: MusterClusterBehindBackup
      - eval_time: 3m
        alertname: MusterHistoriesDiffer
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: The members of cluster prod have different timelines
              description: A disk was rolled back or copied, and acknowledged writes may be missing. Run muster status.
              runbook: docs/runbook.md#musterhistoriesdiffer
      - eval_time: 3m
        alertname: MusterClusterBehindBackup
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: Cluster prod lacks writes that its continuous backup has
              description: The cluster was rolled back by 40 revisions. Run muster status.
              runbook: docs/runbook.md#musterclusterbehindbackup
  - name: a disk fills up
    interval: 1m
    input_series:
      - series: muster_disk_size_bytes{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 1000x20
      - series: muster_disk_free_bytes{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 110x9 50x10
    alert_rule_test:
      - eval_time: 12m
        alertname: MusterDiskAlmostFull
      - eval_time: 16m
        alertname: MusterDiskAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, job: muster-prod, cluster: prod, instance: "a:2379"}
            exp_annotations:
              summary: The disk of a:2379 in cluster prod has 5% free
              description: A member with a full disk stops. Run muster doctor.
              runbook: docs/runbook.md#musterdiskalmostfull
  - name: a follower does not see a backup that is complete, or one that has stopped
    interval: 1m
    input_series:
      - {series: 'muster_backup_unseen_timestamp_seconds{job="muster-apart", cluster="apart", instance="a:2379"}', values: 60x20}
      - {series: 'muster_backup_unseen_timestamp_seconds{job="muster-apart", cluster="apart", instance="b:2379"}', values: 0x20}
      - {series: 'muster_backup_complete_timestamp_seconds{job="muster-apart", cluster="apart", instance="b:2379"}', values: 0+60x20}
      - {series: 'muster_backup_unseen_timestamp_seconds{job="muster-stopped", cluster="stopped", instance="a:2379"}', values: 60x20}
      - {series: 'muster_backup_complete_timestamp_seconds{job="muster-stopped", cluster="stopped", instance="b:2379"}', values: 50x20}
    promql_expr_test:
      - expr: count by (cluster, instance) (ALERTS{alertname="MusterBackupNotShared", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{cluster="apart", instance="a:2379"}', value: 1}]
