package yamledit

import (
	"errors"
	"testing"
)

func TestAdd(t *testing.T) {
	second := []any{"hosts", 1, "ssh", "hostKey"}
	for _, test := range []struct {
		name, text, want string
		document         int
		path             []any
	}{
		{
			"block mappings with comments",
			"# all hosts\nhosts:\n  - name: a\n    address: 10.0.0.1\n  # the new one\n  - name: b # rack 2\n    address: 10.0.0.2 # below\n\n# the end\n",
			"# all hosts\nhosts:\n  - name: a\n    address: 10.0.0.1\n  # the new one\n  - name: b # rack 2\n    address: 10.0.0.2 # below\n    ssh: {hostKey: \"K\"}\n\n# the end\n",
			0, second,
		},
		{
			"a block for ssh",
			"hosts:\n- address: a\n- address: b\n  ssh:\n    user: admin\n    bastion:\n      address: gate\n  server: {}\n",
			"hosts:\n- address: a\n- address: b\n  ssh:\n    user: admin\n    hostKey: \"K\"\n    bastion:\n      address: gate\n  server: {}\n",
			0, second,
		},
		{
			"flow mappings",
			"hosts: [{address: a}, {address: \"}\", ssh: {port: 22, x: {y: z}}}]",
			"hosts: [{address: a}, {address: \"}\", ssh: {port: 22, x: {y: z}, hostKey: \"K\"}}]",
			0, second,
		},
		{
			"a flow mapping that ends with a comma",
			"hosts: [{address: a}, {\n  address: b,\n}]",
			"hosts: [{address: a}, {ssh: {hostKey: \"K\"}, \n  address: b,\n}]",
			0, second,
		},
		{"addresses only", "hosts:\n  - a\n  - fd00::1 # second\n", "hosts:\n  - a\n  - {address: fd00::1, ssh: {hostKey: \"K\"}} # second\n", 0, second},
		{"addresses in a flow list", "hosts: [a, 'b']\n", "hosts: [a, {address: 'b', ssh: {hostKey: \"K\"}}]\n", 0, second},
		{"line ends of Windows", "hosts:\r\n  - a\r\n  - address: b\r\n", "hosts:\r\n  - a\r\n  - address: b\r\n    ssh: {hostKey: \"K\"}\r\n", 0, second},
		{"no line end", "hosts:\n  - a\n  - address: b", "hosts:\n  - a\n  - address: b\n    ssh: {hostKey: \"K\"}", 0, second},
		{
			"a value on several lines",
			"hosts:\n  - a\n  - address: b\n    note: |\n      one\n      two\n",
			"hosts:\n  - a\n  - address: b\n    ssh: {hostKey: \"K\"}\n    note: |\n      one\n      two\n",
			0, second,
		},
		{"another document, and wide characters", "---\n---\na: 1\n---\nß: {ü: é} # ñ\n", "---\n---\na: 1\n---\nß: {ü: é, k: \"K\"} # ñ\n", 1, []any{"ß", "k"}},
		{"an alias", "one: &one {address: a}\nhosts: [a, *one]\n", "", 0, second},
		{"there is one", "hosts: [a, {ssh: {hostKey: L}}]\n", "", 0, second},
		{"no such host", "hosts: [a]\n", "", 0, second},
		{"no such document", "hosts: [a, b]\n", "", 1, second},
	} {
		t.Run(test.name, func(t *testing.T) {
			got, err := Add([]byte(test.text), test.document, test.path, "K", "address")
			if string(got) != test.want || (test.want == "") != errors.Is(err, ErrForm) {
				t.Errorf("%v, got\n%s\nwant\n%s", err, got, test.want)
			}
		})
	}
}
