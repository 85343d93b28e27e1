package inventory

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestInventoryOfAnsibleIsNamed(t *testing.T) {
	var large strings.Builder
	for i := range 20000 {
		fmt.Fprintf(&large, "    h%d:\n", i)
	}
	for text, want := range map[string]bool{
		"[etcd]\na ansible_host=\"{{ ip }}\"\n": true,
		"[web]\na\n":                            true,
		"etcd:\n  hosts:\n" + large.String():    true,
		"cluster: prod\ncontrollers:\n[a]\n":    false,
		"[cluster]\nname = \"prod\"\n":          false,
		"etcd: {local: {}}\n":                   false,
		"etcd: &a {children: {b: *a, c: *a}}\n": false,
	} {
		_, _, err := Load("hosts", strings.NewReader(text))
		problems, ok := errors.AsType[Problems](err)
		if !ok || strings.HasSuffix(problems[0].Hint, "muster init --from hosts") != want {
			t.Errorf("%.80q: %v, want the hint: %v", text, err, want)
		}
	}
}

func TestHostsOfAnsible(t *testing.T) {
	const args = "[etcd]\na\n[all:vars]\nansible_ssh_common_args="
	for text, want := range map[string]string{
		"Node_1 ansible_host=fd00::2 ip=10.0.0.1 # ansible_user=x\n[etcd]\nNode_1\n":                   "node-1 @fd00::2:0 10.0.0.1;",
		"\uFEFF[cp]\r\n\ta ansible_ssh_host=b\r\n[etcd:children]\r\ncp\r\netcd\r\n":                    "a @b:0 ;",
		"[etcd_cluster]\nn[09:10]:2222\n[all:vars]\nansible_user = 'u'\n":                              "n09 u@n09:2222 ;n10 u@n10:2222 ;",
		"all: {vars: &v {ansible_port: 23}}\netcd: {hosts: {b: {<<: *v, ansible_user: u}, a: }}":       "b u@b:23 ;a @a:23 ;",
		"[z]\na\n[etcd:children]\nz\n[z:vars]\nansible_user=child\n[etcd:vars]\nansible_user=parent\n": "a child@a:0 ;",
		"[etcd]\na\n[bastion]\ngate ansible_host=b ansible_user=j ansible_port=2\n":                    "a @a:0  via j@b:2;",
		args + "'-J first,j@b:2'\n":                           "a @a:0  via j@b:2 via @first:0;",
		args + "-o ProxyJump=j@b:2\n":                         "a @a:0  via j@b:2;",
		args + `'-o ProxyCommand="ssh -W %h:%p -q -p 2 j@b"'`: "a @a:0  via j@b:2;",
		"[etcd]\na ansible_host=\"{{ ip }}\"\n":               `host a: only Ansible can resolve "{{ ip }}"`,
		"[web]\na\n":                                          "no host is in the group etcd or etcd_cluster",
	} {
		hosts, err := HostsOfAnsible(strings.NewReader(text))
		got := ""
		for _, h := range hosts {
			got += fmt.Sprintf("%s %s@%s:%d %s", h.Name, h.SSH.User, h.Address, h.SSH.Port, h.InternalAddress)
			for b := h.SSH.Bastion; b != nil; b = b.Bastion {
				got += fmt.Sprintf(" via %s@%s:%d", b.User, b.Address, b.Port)
			}
			got += ";"
		}
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
