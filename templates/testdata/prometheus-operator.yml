# Manifests for the Prometheus Operator. Apply them in the namespace of Prometheus.
# docs/monitoring.md explains the Secrets, and the label by which Prometheus selects them.
---
apiVersion: monitoring.coreos.com/v1alpha1
kind: ScrapeConfig
metadata:
  name: muster-007
  labels:
    app.kubernetes.io/name: muster
spec:
  jobName: muster-007
  scheme: HTTPS
  tlsConfig:
    ca:
      secret: {name: muster-007, key: ca.crt}
    cert:
      secret: {name: muster-007, key: prometheus.crt}
    keySecret: {name: muster-007, key: prometheus.key}
  staticConfigs:
    - targets: ["192.0.2.10:2379"]
      labels: {cluster: "007", host: "controller-0"}
    - targets: ["[2001:db8::1]:2379"]
      labels: {cluster: "007", host: "1"}
---
apiVersion: monitoring.coreos.com/v1alpha1
kind: ScrapeConfig
metadata:
  name: muster-no
  labels:
    app.kubernetes.io/name: muster
spec:
  jobName: muster-no
  staticConfigs:
    - targets: ["db.example.com:2381"]
      labels: {cluster: "no", host: "db"}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: muster
  labels:
    app.kubernetes.io/name: muster
spec:
  groups:
    - name: muster
      rules:
        - record: one
          expr: |-
            vector(1)
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: muster-dashboard
  labels:
    app.kubernetes.io/name: muster
    grafana_dashboard: "1"
data:
  muster.json: |
    {
      "uid": "muster"
    }
