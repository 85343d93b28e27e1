package collector

import (
	"fmt"
	"strings"
	"testing"

	"muster/provision/internal/etcd/etcdconfig"
)

func TestStaticPodsOfANode(t *testing.T) {
	const written, later = 1799000000, 1799999999
	manifest := func(file, name string, changed int, resources string) string {
		return fmt.Sprintf("§changed /m/%[1]s\n%[2]d\n§manifest /m/%[1]s\nmetadata: {name: %[3]s, namespace: kube-system}\n"+
			"spec: {containers: [{name: c, resources: {%[4]s}}]}\n", file, changed, name, resources)
	}
	refused := func(pod string) string {
		return `2027-01-04T18:00:00.123456+00:00 n1 kubelet[7]: I0104 18:00:00.123 7 predicate.go:191] "Failed to admit pod, unexpected error ` +
			`while attempting to recover from admission failure" pod="kube-system/` + pod + `" err="preemption: error finding a set of pods ` +
			`to preempt: no set of running pods found to reclaim resources: [(res: cpu, q: 100), ]"` + "\n"
	}
	node := parseNode(sectionsOf(strings.Join([]string{
		manifest("a.bak", "kube-scheduler", written, ""),
		manifest("etcd.yaml", "etcd", written, "requests: {cpu: 2, memory: 100Mi}"),
		manifest("etcd-events.yaml", "etcd-events", written, "limits: {cpu: 0.5, memory: 1e9}"),
		manifest("kube-scheduler.yaml", "kube-scheduler", written, "requests: {cpu: 100m}"),
		manifest("repaired.yaml", "repaired", later, ""),
		"§manifest /m/notes\nno pod",
		"§logs\nkube-system_etcd-n1_a1\nkube-system_etcd-events-n1_b1\nkube-system_kube-scheduler-n1_c1\nkube-system_repaired-x_d-1\n",
		"§mounts\n/a1/containers/c/\n/c1/containers/c/\n/d-1/containers/c/\n",
		"§refusals\n" + refused("kube-scheduler-n1") + refused("repaired-n1") + refused("etcd-backup-28731"),
		"§recent\n" + refused("etcd-events-n1"),
	}, "")))
	var got []string
	for _, p := range node.Pods {
		got = append(got, fmt.Sprint(p.Manifest, p.Copies, p.Requests, p.Runs, p.Works(), p.Refusal.Line != "", p.Crowded.Line != ""))
	}
	want := `/m/kube-scheduler.yaml[/m/a.bak] {100 0} true false true false
/m/etcd.yaml[] {2000 104857600} true true false false
/m/etcd-events.yaml[] {500 1000000000} false false false true
/m/repaired.yaml[] {0 0} false false false false`
	if text := strings.Join(got, "\n"); text != want || node.Name != "n1" {
		t.Errorf("the node %q has:\n%s", node.Name, text)
	}
	if got := (etcdconfig.Quantities{CPU: "much", Memory: "1.5Gi"}).Amounts(); got != (etcdconfig.Amounts{Bytes: 3 << 29}) {
		t.Errorf("the amounts are %v", got)
	}
}

func TestWhatKeepsAKubeletFromTheImage(t *testing.T) {
	const (
		always = "imagePullCredentialsVerificationPolicy: AlwaysVerify\n---\n"
		listed = "imagePullCredentialsVerificationPolicy: NeverVerifyAllowlistedImages\npreloadedImagesVerificationAllowlist: "
	)
	pulled := []string{"record"}
	for _, c := range []struct {
		configuration string
		records       []string
		want          string
	}{
		{"kind: KubeletConfiguration\n", nil, ""},
		{"kind: KubeletConfiguration\n", pulled, "recorded a pull"},
		{always + "failSwapOn: false\n", nil, "AlwaysVerify"},
		{always + `{"imagePullCredentialsVerificationPolicy": "NeverVerify"}`, pulled, ""},
		{"featureGates: {KubeletEnsureSecretPulledImages: false}\n", pulled, ""},
		{listed + "[registry.k8s.io/*]\n", nil, "NeverVerifyAllowlistedImages"},
		{listed + "[muster.local/*]\n", pulled, ""},
		{always + listed + "[muster.local/etcd]\n", nil, ""},
	} {
		if got := imageBarOf(c.configuration, c.records).Cause(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%q with %v gives %q, want %q", c.configuration, c.records, got, c.want)
		}
	}
}

func TestRefusalInAJSONLog(t *testing.T) {
	node := parseNode(sectionsOf(strings.Join([]string{
		"§manifest /m/etcd.yaml\n{metadata: {name: etcd, namespace: kube-system}, spec: {containers: [{name: c}]}}",
		"§refusals\n" + `2027-01-04T18:00:00.123456+00:00 n1 kubelet[7]: {"ts":1799085600123.4,"caller":"lifecycle/predicate.go:191",` +
			`"msg":"Failed to admit pod","v":0,"pod":{"name":"etcd-n1","namespace":"kube-system"},"err":"no room"}` + "\n",
	}, "")))
	const want = `{"msg":"Failed to admit pod","v":0,"pod":{"name":"etcd-n1","namespace":"kube-system"},"err":"no room"}`
	if got := node.Pods[0].Refusal.Line; got != want {
		t.Errorf("the refusal is %q", got)
	}
}
