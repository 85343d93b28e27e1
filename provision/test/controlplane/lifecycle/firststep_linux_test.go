package lifecycle

import (
	"encoding/json"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

const (
	adoptGuide  = "adopt.md"
	eventsGuide = "../examples/kubernetes-events/README.md"
	// kubeadmsEtcd prints the process and the files of an etcd that muster must not touch.
	kubeadmsEtcd = "pgrep -x etcd; cd /etc/kubernetes; sha256sum manifests/etcd.yaml pki/etcd/* pki/apiserver-etcd-client.*"
	// leftovers prints muster's programs, units and images.
	leftovers = `find /etc/systemd /usr/local/bin -name '*muster*' -o -name 'etcd?tl'
systemctl list-units --state active --no-legend 'muster*'
ctr -n k8s.io images ls -q | sed -n /muster/p`
)

// keeps runs a step that must not change what a script prints on the nodes.
func (c *cluster) keeps(script string, step func()) {
	before := c.onAll(script)
	step()
	if after := c.onAll(script); !slices.Equal(before, after) {
		c.t.Errorf("the nodes had\n%s\nand have\n%s", before, after)
	}
}

func (c *cluster) hasNoLeftovers() {
	if left := strings.Join(c.onAll(leftovers), ""); left != "" {
		c.t.Errorf("the nodes still have:\n%s", left)
	}
}

func (c *cluster) rehearse() {
	c.keeps(kubeadmsEtcd+`; find /etc /usr/local -type f -printf '%p %T@\n' | sort | sha256sum; ls /var/lib `+dataDisk, func() {
		c.Must("mkdir t")
		c.contains(c.follow(adoptGuide, "Rehearse", "muster ", "TMPDIR=t muster "), "equal in etcd and musterd\n  size", "no host was changed")
		if files := c.Must("rmdir t; ls"); files != "bin\n" {
			c.t.Errorf("the workstation has:\n%s", files)
		}
	})
}

func (c *cluster) undo() {
	c.follow(adoptGuide, "Roll back")
	c.serves(c.nodes...)
	c.hasNoLeftovers()
	c.contains(c.Must("! muster status"), "an etcd that muster does not operate runs on cp1, cp2, cp3")
}

const switchHeading = "Switch the kube-apiservers"

// configureAPIServers replaces fields of the stored ClusterConfiguration, and has kubeadm use them.
func (c *cluster) configureAPIServers(fields string) {
	first, config := c.nodes[0], map[string]any{}
	stored := c.await(first.Run, kubectl+"-n kube-system get configmap kubeadm-config -o jsonpath={.data.ClusterConfiguration}")
	for _, text := range []string{stored, fields} {
		if err := yaml.Unmarshal([]byte(text), &config); err != nil {
			c.t.Fatal(err)
		}
	}
	text, _ := yaml.Marshal(config)
	patch, _ := json.Marshal(map[string]any{"data": map[string]string{"ClusterConfiguration": string(text)}})
	first.Write("/root/patch.json", string(patch))
	c.await(first.Run, kubectl+"-n kube-system patch configmap kubeadm-config --patch-file patch.json")
	c.follow(eventsGuide, switchHeading)
	c.serves(c.nodes...)
}

// storesEvents creates an event through each node, and finds it only in the store at one port.
func (c *cluster) storesEvents(port, otherPort string) {
	for _, n := range c.nodes {
		name := n.Name + "-" + port
		n.Write("/root/event.yaml", "apiVersion: v1\nkind: Event\nmetadata: {name: "+name+"}\ninvolvedObject: {namespace: default}\n")
		c.await(n.Run, kubectl+"--server https://"+n.Address+":"+apiPort+" apply -f event.yaml")
		get := "cd /etc/kubernetes/pki; musterctl-events --cacert etcd/ca.crt --cert apiserver-etcd-client.crt --key apiserver-etcd-client.key " +
			"get --keys-only /registry/events/default/" + name + " --endpoints https://127.0.0.1:"
		c.contains(c.await(n.Run, get+port), name)
		if strings.Contains(c.await(n.Run, get+otherPort), name) {
			c.t.Errorf("the store at port %s has the event %s", otherPort, name)
		}
	}
}

func (c *cluster) moveEvents() {
	const heading = "Migrate only the events"
	c.Write("events.yaml", c.block(eventsGuide, heading, "yaml"))
	c.follow(eventsGuide, heading)
	c.configureAPIServers(c.block(eventsGuide, switchHeading, "yaml"))
	c.storesEvents("2479", "2379")
	c.contains(c.Must("muster -f events.yaml status; muster -f events.yaml plan"), "nothing to do")
}

func (c *cluster) returnEvents() {
	c.configureAPIServers("apiServer: {}")
	c.storesEvents("2379", "2479")
	c.follow(eventsGuide, "Remove the cluster for events")
	c.serves(c.nodes...)
	c.hasNoLeftovers()
}
