package etcdconfig

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestArgumentsOverrideVariables(t *testing.T) {
	got := Of(strings.Fields("-name a --pre-vote --quota-backend-bytes -1 --wal-dir= --cert-file=tls/a.crt"), []string{"ETCD_NAME=b", "ETCD_MAX_WALS=3", "ETCD_CORS=", "ETCDCTL_API=3"})
	if want := (Flags{"name": "a", "pre-vote": "true", "quota-backend-bytes": "-1", "max-wals": "3", "cert-file": "tls/a.crt"}); !maps.Equal(got, want) {
		t.Errorf("got %v", got)
	}
	if got.Complete("/srv"); got["data-dir"] != "/srv/a.etcd" || got["cert-file"] != "/srv/tls/a.crt" {
		t.Errorf("completed: %v", got)
	}
}

func TestFile(t *testing.T) {
	got, ignored, err := OfFile([]byte(`
enable-v2: yes
cors:
log-outputs: [stderr, /var/log/etcd]
grpc-keepalive-timeout: 5000000000
cert-file: misplaced
client-transport-security: {cert-file: c, allowed-hostname: [h]}
peer-transport-security: {cert-file: p, peer-client-cert-auth: true}`))
	want := Flags{"enable-v2": "true", "log-outputs": "stderr,/var/log/etcd", "grpc-keepalive-timeout": "5000000000ns", "cert-file": "c", "client-cert-allowed-hostname": "h", "peer-cert-file": "p"}
	if err != nil || !maps.Equal(got, want) || !slices.Equal(ignored, []string{"cert-file", "peer-transport-security.peer-client-cert-auth"}) {
		t.Errorf("got %v, ignored %v, %v", got, ignored, err)
	}
}

func TestPodWithAnotherHostPath(t *testing.T) {
	pod, err := OfManifest(`spec:
  containers: [{image: "example/etcd:3", command: [sh, -c, "exec etcd --data-dir /data/a"], volumeMounts: [{name: d, mountPath: /data/}]}]
  volumes: [{name: d, hostPath: {path: /restored}}]`)
	if err != nil || pod.OnHost("/data/a") != "/restored/a" || pod.OnHost("/database") != "/database" {
		t.Fatalf("%+v, %v", pod, err)
	}
	if !pod.Starts(Flags{"data-dir": "/data/a"}) || pod.Starts(Flags{"data-dir": "/data/events"}) {
		t.Errorf("the pod does not know its process: %v", pod.Flags)
	}
}
