package templates

import "testing"

// The names are legal, and YAML would read them as a number and a boolean. The rules and the dashboard have their own tests.
func TestManifests(t *testing.T) {
	m := Monitoring{Clusters: []MonitoredCluster{
		{
			Name: "007", CA: "007/ca.crt", Cert: "007/prometheus.crt", Key: "007/prometheus.key",
			Targets: []string{"192.0.2.10:2379", "[2001:db8::1]:2379"},
			Hosts:   map[string]string{"192.0.2.10:2379": "controller-0", "[2001:db8::1]:2379": "1"},
		},
		{Name: "no", Etcd: true, Targets: []string{"db.example.com:2381"}, Hosts: map[string]string{"db.example.com:2381": "db"}},
	}}
	rules := "groups:\n  - name: muster\n    rules:\n      - record: one\n        expr: |-\n          vector(1)\n"
	got, err := m.Manifests([]byte(rules), []byte("{\n  \"uid\": \"muster\"\n}\n"))
	if err != nil {
		t.Fatal(err)
	}
	compare(t, "testdata/prometheus-operator.yml", got)
}
