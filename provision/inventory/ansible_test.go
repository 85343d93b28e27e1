package inventory

import (
	"errors"
	"strings"
	"testing"
)

func TestInventoryOfAnsibleIsNamed(t *testing.T) {
	const unknown = "muster init with the addresses"
	for text, want := range map[string]string{
		"a ansible_host=10.0.0.1 # ansible_user=x\nb ansible_host=fd00::2 ansible_port=2222\nc\n[etcd]\na\nb\n[all:vars]\nansible_user = 'admin'\n":  "muster init admin@10.0.0.1 'admin@[fd00::2]:2222'",
		"\uFEFF[cp]\r\n\ta ansible_ssh_host=10.0.0.1\r\n[etcd:children]\r\ncp\r\netcd\r\n":                                                           "muster init 10.0.0.1",
		"all:\n  hosts:\n    a: {ansible_host: 10.0.0.1}\n    b:\n  children:\n    etcd:\n      vars: {ansible_user: u}\n      hosts:\n        a:\n": "muster init u@10.0.0.1",
		"[etcd]\nnode[1:3]\n":                   unknown,
		"[etcd]\na ansible_host=\"{{ ip }}\"\n": unknown,
		"[web]\na\n":                            unknown,
		"cluster: prod\ncontrollers:\n[a]\n":    "",
		"[cluster]\nname = \"prod\"\n":          "",
		"etcd: {local: {}}\n":                   "",
	} {
		_, _, err := Load("hosts", strings.NewReader(text))
		var problems Problems
		if !errors.As(err, &problems) {
			t.Fatalf("%q: %v", text, err)
		}
		if named := strings.Contains(problems[0].Text, "Ansible"); named != (want != "") || !strings.Contains(problems[0].Hint, want) {
			t.Errorf("%q: %+v, want %q", text, problems[0], want)
		}
	}
}

func TestHintForAnsibleIsAnInventory(t *testing.T) {
	const (
		host = "[etcd_cluster]\nNode_1 ansible_host=fd00::2 ip=10.0.0.1 ansible_user=u\n"
		args = "[all:vars]\nansible_ssh_common_args="
	)
	for _, bastion := range []string{
		"[bastion]\ngate ansible_host=b.example ansible_user=j ansible_port=2222\n",
		args + "-o ProxyJump=j@b.example:2222\n",
		args + "'-J first.example,j@b.example:2222'\n",
		args + `'-o ProxyCommand="ssh -W %h:%p -q -p 2222 j@b.example"'`,
	} {
		var problems Problems
		if _, _, err := Load("hosts", strings.NewReader(host+bastion)); !errors.As(err, &problems) {
			t.Fatal(err)
		}
		_, list, _ := strings.Cut(problems[0].Hint, "controllers:")
		c, _, err := Load("muster.yaml", strings.NewReader("cluster: prod\ncontrollers:"+list))
		if err != nil {
			t.Fatalf("%s: %v", problems[0].Hint, err)
		}
		h := c.Hosts[0]
		if h.Name != "node-1" || h.Address != "fd00::2" || h.InternalAddress != "10.0.0.1" || h.SSH.User != "u" {
			t.Errorf("%s: wrong host in %s", bastion, list)
		}
		if b := h.SSH.Bastion; b == nil || b.Address != "b.example" || b.User != "j" || b.Port != 2222 {
			t.Errorf("%s: wrong bastion in %s", bastion, list)
		}
	}
}
