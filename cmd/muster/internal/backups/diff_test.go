package backups

import "testing"

func TestGroupOf(t *testing.T) {
	for key, want := range map[string]string{
		"/registry/pods/default/web-0":                         "pods in default",
		"/registry/minions/node-1":                             "minions",
		"/registry/services/specs/shop/front":                  "services/specs in shop",
		"/registry/apps.example.com/widgets/shop/small":        "widgets.apps.example.com in shop",
		"/registry/apiregistration.k8s.io/apiservices/v1.apps": "apiservices.apiregistration.k8s.io",
		"/config/web":  "config/",
		"config/web/1": "config/",
		"/a\x1b[30m/b": `a\x1b[30m/`,
		"greeting":     "other keys",
	} {
		if got := groupOf(nil, key); got != want {
			t.Errorf("%s belongs to %q, want %q", key, got, want)
		}
	}
}
