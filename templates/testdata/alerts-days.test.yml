# Alerts that take days. Evaluating them every minute would take promtool half a minute.
rule_files: [../alerts.yml]
evaluation_interval: 1h
tests:
  - name: certificates and backups
    interval: 1h
    input_series: # time begins at 0 here
      - series: muster_certificate_expiry_timestamp_seconds{job="muster-prod", cluster="prod", instance="a:2379", certificate="peer"}
        values: 2592000x800
      - series: muster_last_snapshot_timestamp_seconds{job="muster-prod", cluster="prod", instance="a:2379"}
        values: 0x800
      - series: muster_last_snapshot_timestamp_seconds{job="muster-prod", cluster="prod", instance="b:2379"}
        values: 86400x800
    alert_rule_test:
      - eval_time: 15d
        alertname: MusterCertificateExpires
      - eval_time: 20d
        alertname: MusterCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: muster-prod, cluster: prod, instance: "a:2379", certificate: peer}
            exp_annotations:
              summary: The peer certificate of a:2379 expires in 10d 0h 0m 0s
              description: Run muster certs renew --cluster prod, and repair the job that should have done that.
              runbook: docs/runbook.md#mustercertificateexpires
      - eval_time: 2d
        alertname: MusterBackupOld
      - eval_time: 5d
        alertname: MusterBackupOld
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations:
              summary: Cluster prod has had no snapshot for 4d 0h 0m 0s
              description: Run muster backup, and check the schedule under backup in the inventory.
              runbook: docs/runbook.md#musterbackupold
  - name: a cluster that is no longer scraped has no alert, and one that does not answer keeps it
    interval: 1h
    input_series:
      - {series: 'up{job="muster-gone", cluster="gone"}', values: 1x2}
      - {series: 'muster_last_snapshot_timestamp_seconds{job="muster-gone", cluster="gone"}', values: 0x2}
      - {series: 'grpc_server_handled_total{job="muster-gone", cluster="gone", grpc_method="Snapshot", grpc_code="OK"}', values: 1x2}
      - {series: 'up{job="muster-down", cluster="down"}', values: 1x2 0x100}
      - {series: 'muster_last_snapshot_timestamp_seconds{job="muster-down", cluster="down"}', values: 0x2}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="MusterBackupOld"})
        eval_time: 4d
        exp_samples: [{labels: '{cluster="down"}', value: 1}]
