package kubernetes

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// diskPressure makes a kubelet collect images every ten seconds instead of every five minutes.
const diskPressure = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
imageMinimumGCAge: 1s
evictionHard: {nodefs.available: 99.9%, imagefs.available: 99.9%}
`

// collectsImages has a kubelet remove all unused images while the member has no container. The
// image of the member must stay, because no registry has it.
func (m *machines) collectsImages(t *testing.T) {
	m = m.in(t)
	const dropIn, unused = "/etc/kubelet.conf.d/20-pressure.conf", "lab.local/unused:1"
	node := m.names[len(m.names)-1]
	archive := filepath.Join(t.TempDir(), "unused.tar")
	if err := writeImage(archive, unused, map[string]string{"unused": filepath.Join(programs, "pause")}, "/unused"); err != nil {
		t.Fatal(err)
	}
	m.hosts[node].Write("/root/unused.tar", string(m.read(archive)))
	prints := func(what, script string, wanted func(string) bool) {
		t.Helper()
		eventually(t, podsDelay, what, func() error {
			out, err := m.on(node, script)
			if err == nil && !wanted(out) {
				err = fmt.Errorf("%s: %s", script, out)
			}
			return err
		})
	}
	collects := func() {
		t.Helper()
		m.mustOn(node, "ctr -n k8s.io images import unused.tar")
		prints("the unused image is collected", m.kind.listImages(), func(out string) bool { return !strings.Contains(out, unused) })
	}
	image := m.images(node)
	m.mustOn(node, "printf %s '"+diskPressure+"' >"+dropIn+" && systemctl restart kubelet")
	collects() // the kubelet has read its node, for which it needs the member

	// Without a manifest, muster-image.service does not import the image again.
	m.mustOn(node, "mv /etc/kubernetes/manifests/etcd.yaml .")
	prints("the containers of the member are removed", "ctr -n k8s.io containers ls", func(out string) bool {
		return !strings.Contains(out, "muster.local/etcd")
	})
	collects()
	collects() // so that the collection before has ended
	if left := m.images(node); left != image {
		t.Errorf("the images of the member are %q, were %q", left, image)
	}
	m.mustOn(node, "rm "+dropIn+" && mv etcd.yaml /etc/kubernetes/manifests && systemctl restart kubelet")
	m.healthy()
	m.checkPlan()
}
