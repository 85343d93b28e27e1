package kube

import (
	"fmt"
	"strings"
	"testing"

	"muster/provision/inventory"
)

func TestUseCluster(t *testing.T) {
	const (
		others  = "clusterName: \"no\"\n"
		members = "endpoints: - https://a:2379 - https://b:2379"
		local   = "endpoints: - https://127.0.0.1:2379 "
	)
	for name, c := range map[string]struct {
		topology      inventory.Topology
		replacesLocal bool
		have, want    string // an empty want is no change
	}{
		"stacked":             {inventory.Stacked, true, "etcd: {local: {dataDir: /d}}", local + "caFile"},
		"no field etcd":       {inventory.Stacked, true, "", local},
		"a new port":          {inventory.Stacked, true, "etcd: {external: {endpoints: ['https://127.0.0.1:1'], caFile: /own}}", local + "caFile: /own"},
		"adopted as external": {inventory.External, true, "etcd: {local: {}}", members},
		"another local etcd":  {inventory.External, false, "etcd: {local: {}}", ""},
		"a load balancer":     {inventory.External, false, "etcd: {external: {endpoints: ['https://lb:2379']}}", ""},
		"after a move":        {inventory.External, false, "etcd: {external: {endpoints: ['https://former:2379']}}", members},
		"another order":       {inventory.Stacked, true, "etcd: {external: {endpoints: ['https://b:2379', 'https://a:2379']}}", ""},
		"a new member":        {inventory.External, false, "etcd: {external: {endpoints: ['https://a:2379'], httpEndpoints: ['https://a:2379'], caFile: /own}}", members + " caFile"},
	} {
		server := inventory.Server{ClientPort: 2379}
		cluster := &inventory.Cluster{Topology: c.topology, Hosts: []inventory.Host{{InternalAddress: "a", Server: server}, {InternalAddress: "b", Server: server}}}
		var cm configMap
		cm.Data.ClusterConfiguration = others + c.have
		change, err := cm.apply(useCluster(cluster, c.replacesLocal, "https://former:2379"))
		got := cm.Data.ClusterConfiguration
		if err != nil || (change == nil) != (c.want == "") || !strings.HasPrefix(got, others) || !strings.Contains(strings.Join(strings.Fields(got), " "), c.want) {
			t.Errorf("%s: %v, %v:\n%s", name, change, err, got)
		}
		if again, err := cm.apply(useCluster(cluster, c.replacesLocal, "https://former:2379")); again != nil || err != nil {
			t.Errorf("%s: the second edit: %v, %v", name, again, err)
		}
	}
}

func TestFollowInArguments(t *testing.T) {
	server := inventory.Server{ClientPort: 2479}
	cluster := &inventory.Cluster{Hosts: []inventory.Host{{InternalAddress: "a", Server: server}, {InternalAddress: "b", Server: server}}}
	const overrides, members = "etcd-servers-overrides", "https://a:2479;https://b:2479"
	for _, c := range []struct{ flag, have, want string }{
		{overrides, "/events#https://former:2479", "/events#" + members},
		{overrides, "/pods#https://a:2379,/events#https://a:2479;https://gone:2479", "/pods#https://a:2379,/events#" + members},
		{overrides, "/events#https://lb:2479", "/events#https://lb:2479"},
		{overrides, "/events#https://b:2479;https://a:2479", "/events#https://b:2479;https://a:2479"},
		{"etcd-servers", "https://former:2479", "https://a:2479,https://b:2479"},
		{"oidc-issuer-url", "https://former:2479", "https://former:2479"},
	} {
		for _, form := range []string{"%s: %s", "- name: %s\n      value: %s"} {
			form = "apiServer:\n  extraArgs:\n    " + form + "\netcd:\n  local: {}\n"
			var cm configMap
			cm.Data.ClusterConfiguration = fmt.Sprintf(form, c.flag, c.have)
			change, err := cm.apply(followInArguments(cluster, "https://former:2479"))
			if got := cm.Data.ClusterConfiguration; err != nil || (change == nil) != (c.have == c.want) || got != fmt.Sprintf(form, c.flag, c.want) {
				t.Errorf("%s: %v, %v:\n%s", c.have, change, err, got)
			}
		}
	}
}
