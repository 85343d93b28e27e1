package inventory

import (
	"strings"
	"testing"
)

func TestNameHosts(t *testing.T) {
	const three = "[10.0.0.1, 10.0.0.2, 10.0.0.3]"
	type names = map[int]string
	for name, c := range map[string]struct {
		hosts  string
		known  []names
		former []string
		want   string // the numbers or names of the controllers
	}{
		"new":                 {hosts: three, want: "0 1 2"},
		"deleted, appended":   {hosts: three, known: []names{{0: "controller-1", 1: "controller-2"}}, want: "1 2 3"},
		"a former name":       {hosts: three, known: []names{{0: "controller-2"}}, former: []string{"controller-7"}, want: "2 1 8"},
		"replaced in place":   {hosts: three, known: []names{{0: "controller-0", 2: "controller-2"}}, want: "0 1 2"},
		"the first source":    {hosts: three, known: []names{{2: "a"}, {0: "a", 2: "b"}}, want: "0 1 a"},
		"an invalid name":     {hosts: three, known: []names{{0: "../a"}}, want: "0 1 2"},
		"a given name stays":  {hosts: "[10.0.0.1, {name: a, address: 10.0.0.2}]", known: []names{{0: "a", 1: "b"}}, want: "0 a"},
		"appended after init": {hosts: "[{name: controller-1, address: 10.0.0.1}, 10.0.0.2]", want: "1 2"},
	} {
		t.Run(name, func(t *testing.T) {
			text := "cluster: prod\nkubernetes: {apiservers: [10.0.0.1]}\ncontrollers: " + c.hosts
			cluster, _, err := Load("muster.yaml", strings.NewReader(text), WithoutSSH())
			if err != nil {
				t.Fatal(err)
			}
			cluster.NameHosts(c.known, c.former)
			var got []string
			for _, h := range cluster.Hosts {
				got = append(got, strings.TrimPrefix(h.Name, "controller-"))
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("%v, want %s", got, c.want)
			}
			if a := cluster.APIServers()[0]; a.Name != cluster.Hosts[0].Name {
				t.Errorf("the kube-apiserver on %s is called %s", cluster.Hosts[0].Name, a.Name)
			}
		})
	}
}
