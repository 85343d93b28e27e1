package collector

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/provision/inventory"
)

// In the table, a digit stands for the URL of the member cpN, and an exclamation mark for an address that is gone.
func TestWantedStores(t *testing.T) {
	short := regexp.MustCompile(`(^| )(\d)\b`)
	urls := func(text string) []string {
		return strings.Fields(short.ReplaceAllString(text, "${1}https://10.0.0.$2:2379"))
	}
	hosts := func(digits string) (all []inventory.Host) {
		for _, n := range strings.Fields(digits) {
			all = append(all, HostAt("cp"+n, urls(n)[0]))
		}
		return all
	}
	const loopback, balancer = "https://127.0.0.1:2379", "https://lb.example:2379"
	for name, c := range map[string]struct {
		have, machine, staying, leaving, want string
		wasAlone, chosen                      bool
	}{
		"complete, in any order":    {have: "3 1 2", staying: "1 2 3", want: "3 1 2"},
		"grows":                     {have: "1", staying: "1 2 3", want: "1 2 3"},
		"moves":                     {have: "1 2 3", staying: "4 5 6", leaving: "1 2 3", want: "4 5 6"},
		"names keep their spelling": {have: "https://cp1.example:2379 https://cp2:2379", staying: "1 3", leaving: "2", want: "https://cp1.example:2379 3"},
		"former member":             {have: "1 9!", staying: "1 2", want: "1 2"},
		"load balancer":             {have: balancer, staying: "4", leaving: "1", want: balancer, chosen: true},
		"load balancer and members": {have: balancer + " 1", staying: "2", leaving: "1", want: balancer + " 2", chosen: true},
		"loopback":                  {have: loopback, machine: "cp1", staying: "1 2 3", want: loopback, wasAlone: true, chosen: true},
		"loopback loses its member": {have: loopback, machine: "cp1", staying: "2 3", leaving: "1", want: "2 3", chosen: true},
		"proxy at loopback":         {have: loopback, machine: "api", staying: "1 2", want: loopback, chosen: true},
		"former port at loopback":   {have: "https://127.0.0.1:3379!", machine: "cp1", staying: "1 2", want: loopback},
		"only its own member":       {have: "1", machine: "cp1", staying: "1 2 3", want: "1"},
		"its own was the only one":  {have: "1", machine: "cp1", staying: "1 2 3", want: "1 2 3", wasAlone: true},
		"its own member leaves":     {have: "1", machine: "cp1", staying: "2 3", leaving: "1", want: "2 3"},
	} {
		have := urls(c.have)
		l := Component{args: []string{"--etcd-servers", strings.ReplaceAll(strings.Join(have, ","), "!", "")}}.storeLists()[0]
		members := Succession{Staying: hosts(c.staying), Leaving: hosts(c.leaving), WasAlone: c.wasAlone}
		l.findMembers(members, c.machine)
		for i, url := range have {
			if strings.HasSuffix(url, "!") {
				l.Have[i].Role = FormerMember
			}
		}
		if got := l.wanted(members, c.machine); !slices.Equal(got, urls(c.want)) || l.isChosen() != c.chosen {
			t.Errorf("%s: got %q, chosen %t", name, got, l.isChosen())
		}
	}
}

func TestOverridesOfOtherClustersStay(t *testing.T) {
	s := Stores{machine: "api", place: "a.service", Lists: Component{args: []string{
		"--etcd-servers=https://a:1", "--etcd-servers-overrides=/events#https://b:1;https://c:1,coordination.k8s.io/leases#https://d:1",
	}}.storeLists()}
	s.Lists[1].Want = []string{"https://e:1", "https://f:1"}
	const want = "in a.service on api, set --etcd-servers-overrides=/events#https://e:1;https://f:1,coordination.k8s.io/leases#https://d:1 and restart it"
	if got := s.Instruction(); got != want {
		t.Errorf("got %q", got)
	}
}

func TestManifestKeepsAllOtherBytes(t *testing.T) {
	const old, next = "https://10.0.0.1:2379", "https://10.0.0.2:2379,https://[fd00::3]:2379"
	const start = "# was --etcd-servers=" + old + "\nmetadata: {annotations: {store: '" + old + "'}}\nspec:\n  containers:\n  - {command: [sleep]}\n"
	for name, c := range map[string]struct {
		text    string
		refused bool
	}{
		"kubeadm":           {text: start + "  - command:\n    - kube-apiserver\n    - --etcd-servers-overrides=/events#" + old + "\n    - --etcd-servers=@ # ours\n"},
		"two words, quoted": {text: start + "  - args:\r\n    - \"--etcd-servers\"\r\n    - '@'\r\n"},
		"script":            {text: start + "  - command:\n    - sh\n    - -c\n    - |\n      exec kube-apiserver \\\n        --etcd-servers=@ --v=2\n"},
		"JSON":              {text: `{"spec": {"containers": [{"command": ["--etcd-servers-overrides=/a#` + old + `", "--etcd-servers=@"]}]}}`},
		"flow, no quotes":   {text: start + "  - command: [kube-apiserver, --etcd-servers=@]\n", refused: true},
		"repeated":          {text: start + "  - args:\n    - --etcd-servers=@\n    - --etcd-servers=https://b:1\n", refused: true},
		"no such flag":      {text: start, refused: true},
	} {
		got, err := Manifest{Text: strings.Replace(c.text, "@", old, 1)}.With(map[string]string{serversFlag: next})
		if (err != nil) != c.refused || err == nil && got.Text != strings.Replace(c.text, "@", next, 1) {
			t.Errorf("%s: %v\n%s", name, err, got.Text)
		}
	}
}
