package keyname

import (
	"strings"
	"testing"
)

func TestDetectedLayout(t *testing.T) {
	const standard, blue = "/registry/namespaces/kube-system ", "/registry/blue/namespaces/kube-system "
	for _, c := range []struct{ seen, flag, key, want string }{
		{"", "", "/registry/pods/shop/a", "pods in shop"},
		{"", "", "/k8s/events/shop/a", "/k8s/"},
		{"", "k8s", "/k8s/events/shop/a", "events in shop"},
		{"/kubernetes.io/namespaces/kube-system", "", "/kubernetes.io/pods/shop/a", "pods in shop"},
		{"/namespaces/kube-system", "", "/pods/shop/a", "pods in shop"},
		{blue, "", "/registry/blue/pods/shop/a", "pods in shop"},
		{blue + standard + "/registry/blue/ranges/servicenodeports", "", "/registry/blue/pods/shop/a", "pods in shop (/registry/blue/)"},
		{standard + "/registry/pods/namespaces/kube-system", "", "/registry/pods/shop/a", "pods in shop"},
	} {
		var d Detector
		for key := range strings.FieldsSeq(c.seen) {
			d.See(key, true)
		}
		if got := d.Layout(c.flag).Parse(c.key).String(); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
