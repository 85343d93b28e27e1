package inspect

import (
	"slices"
	"testing"

	"muster/provision/inventory"
)

func TestClientEnvironment(t *testing.T) {
	cluster := &inventory.Cluster{PKI: inventory.PKI{Dir: "/pki"}, Hosts: []inventory.Host{{InternalAddress: "10.0.0.1", Server: inventory.Server{ClientPort: 2379}}}}
	got := clientEnvironment([]string{"PATH=/bin", "ETCDCTL_ENDPOINTS=other", "ETCDCTL_USER=root"}, cluster, clientURLs(cluster), "/pki/healthcheck-client.key", []string{"get", "--cacert=/ca", "k"})
	want := []string{"PATH=/bin", "ETCDCTL_USER=root", "ETCDCTL_ENDPOINTS=https://10.0.0.1:2379", "ETCDCTL_CERT=/pki/healthcheck-client.crt", "ETCDCTL_KEY=/pki/healthcheck-client.key"}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%q\nwant\n%q", got, want)
	}
}

func TestClientEnvironmentOfVersion2(t *testing.T) {
	got := clientEnvironment([]string{"ETCDCTL_API=2"}, &inventory.Cluster{PKI: inventory.PKI{Dir: "/pki"}}, nil, "/key", []string{"get", "k"})
	for _, want := range []string{"ETCDCTL_CA_FILE=/pki/ca.crt", "ETCDCTL_CERT_FILE=/pki/healthcheck-client.crt", "ETCDCTL_KEY_FILE=/key"} {
		if !slices.Contains(got, want) {
			t.Errorf("%v lacks %s", got, want)
		}
	}
}
