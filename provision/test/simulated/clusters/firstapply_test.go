package clusters

import (
	"strings"
	"testing"
)

func TestNewAccountsHaveOneID(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.console(l.hosts[1], "groupadd --system other && useradd --system --gid other other") // its next free ID differs
	l.loadHosts("", l.hosts[:2]...)
	l.mustApply()
	const ids = "getent passwd muster | cut -d: -f3,4"
	if first, second := l.sh(0, ids), l.sh(1, ids); first != second {
		t.Errorf("the user muster has the IDs %q and %q", first, second)
	}
	l.load("")
	l.mustApply()
	if first, added := l.sh(0, ids), l.sh(2, ids); first != added {
		t.Errorf("the user muster has the IDs %q, and %q on a further host", first, added)
	}
}

func TestTLSFlagsAreTriedBeforeAnyChange(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	before := l.snapshot()
	for flags, want := range map[string]string{
		"peer-cert-allowed-cn: etcd":                  "list the name of each member: controller-0,controller-1,controller-2",
		"peer-cert-allowed-hostname: peers.example":   "has none of these names",
		"client-cert-allowed-hostname: api.example":   "healthcheck-client.crt has none of these names",
		"client-crl-file: /etc/muster/pki/client.crl": "/etc/muster/pki/client.crl, which does not exist",

		"tls-max-version: TLS1.2, cipher-suites: TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256": "has an ECDSA key, which none of these suites can use",
	} {
		l.load("server: {flags: {" + flags + "}}\n")
		l.mustFail(want)
		l.mustBeUntouched(before)
	}
	l.load("server: {flags: {peer-cert-allowed-cn: 'controller-0,controller-1,controller-2', " +
		"cipher-suites: TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}}\n")
	l.mustApply()
	l.mustHaveWarned("only clients with TLS 1.3 can connect")
}

func TestRuntimeOfTheKubeletIsAskedFirst(t *testing.T) {
	t.Parallel()
	l := newStackedLab(t, 1)
	use := func(socket string) {
		l.console(l.hosts[0], "mkdir -p /var/lib/kubelet; echo 'containerRuntimeEndpoint: unix://"+socket+"' >/var/lib/kubelet/config.yaml")
	}
	for _, socket := range []string{"/var/run/cri-dockerd.sock", "/run/other/runtime.sock"} {
		use(socket)
		before := l.snapshot()
		l.mustFail("no containerd or CRI-O answers at " + socket)
		l.mustBeUntouched(before)
	}
	use("/var/run/containerd/containerd.sock")
	l.mustApply()
	if images := l.sh(0, "ctr -n k8s.io images ls -q"); !strings.Contains(images, "muster.local/etcd:") {
		t.Errorf("the runtime has %q", images)
	}
}
