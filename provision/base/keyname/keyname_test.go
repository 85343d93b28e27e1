package keyname

import "testing"

func TestParseBelow(t *testing.T) {
	for _, c := range []struct {
		parent, key string
		want        Name
	}{
		{"", "/registry/pods/default/web-0", Name{Resource: "pods", Namespace: "default"}},
		{"/registry/pods/", "/registry/pods/default/web-0", Name{Resource: "pods", Namespace: "default"}},
		{"", "/registry/namespaces/shop", Name{Resource: "namespaces"}},
		{"", "/registry/health", Name{Resource: "health"}},
		{"", "/registry/services/specs/shop/front", Name{Resource: "services/specs", Namespace: "shop"}},
		{"", "/registry/apps.example.com/widgets/shop/small", Name{Resource: "widgets.apps.example.com", Namespace: "shop"}},
		{"", "/registry/apiregistration.k8s.io/apiservices/v1.apps", Name{Resource: "apiservices.apiregistration.k8s.io"}},
		{"", "/registry/", Name{Prefix: "/registry/"}},
		{"", "/config/web/1", Name{Prefix: "/config/"}},
		{"", "config/web/1", Name{Prefix: "config/"}},
		{"/config", "/config/web/1", Name{Prefix: "/config/web/"}},
		{"/config/", "/config/web/1", Name{Prefix: "/config/web/"}},
		{"/config/", "/config/web", Name{}},
		{"", "greeting", Name{}},
		{"", "/", Name{}},
	} {
		if got := (Layout{}).ParseBelow(c.parent, c.key); got != c.want {
			t.Errorf("%q below %q: %#v, want %#v", c.key, c.parent, got, c.want)
		}
	}
}

func TestPrintable(t *testing.T) {
	for key, want := range map[string]string{
		`/café/"a b"'<b>`:    `/café/"a b"'<b>`,
		"\x1b[31mred\n\t":    `\x1b[31mred\n\t`,
		"\xff\x00\u009b":     `\xff\x00\u009b`,
		"right\u202eleft\\n": `right\u202eleft\\n`,
	} {
		if got := Printable(key); got != want {
			t.Errorf("%q is printed as %s, want %s", key, got, want)
		}
	}
}
