package kube

import (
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
