package partial

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/provision/snapshot/kubeobject"
)

// The tables of the node ports and cluster IPs that are in use.
const (
	allocations = "ranges"
	portTable   = allocations + "/servicenodeports"
)

// services returns the keys of the wanted Services that can have addresses, by root.
func (p *Plan) services() map[string][]string {
	byRoot := map[string][]string{}
	for _, key := range p.wanted.keys() {
		if v := p.wanted[key]; v.key.Resource == kubeobject.Services && (v.encrypted() || len(v.Addresses) > 0) {
			byRoot[v.key.Root] = append(byRoot[v.key.Root], key)
		}
	}
	return byRoot
}

// checkAddresses keeps a restored Service from getting the traffic of another one.
func (p *Plan) checkAddresses(ctx context.Context, store *Store) error {
	for root, services := range p.services() {
		holders, newer := map[string]string{}, versions{}
		err := store.each(ctx, root+kubeobject.Services+"/", func(kv *mvccpb.KeyValue) bool {
			key, now := string(kv.Key), newVersion(p.source.layout, kv)
			for _, address := range now.Addresses {
				holders[address] = key
			}
			if old := p.source.related[key]; old == nil || !bytes.Equal(old.value, now.value) {
				newer[key] = now
			}
			return true
		})
		if err != nil {
			return err
		}
		table, err := store.get(ctx, []string{root + portTable})
		if err != nil {
			return err
		}
		rivals := newer.keys()
		for _, key := range services {
			v := p.wanted[key]
			taken := slices.IndexFunc(v.Addresses, func(address string) bool { return holders[address] != "" && holders[address] != key })
			rival := slices.IndexFunc(rivals, func(other string) bool { return other != key && (v.encrypted() || newer[other].encrypted()) })
			switch {
			case taken >= 0:
				p.leaveOut(key, fmt.Sprintf("its %s now belongs to %s; create the Service again with kubectl", v.Addresses[taken], holders[v.Addresses[taken]]))
			case rival >= 0:
				p.doubt(key, "Services are encrypted, and "+rivals[rival]+" may have got its cluster IP or node port since the backup")
			case len(table) > 0 && kubeobject.ParseAllocation(table[0].Value) == nil:
				p.doubt(key, "the table of node ports cannot be read, so a new Service could get its port in the next three minutes")
			}
		}
	}
	return nil
}

// reserveAddresses marks the addresses of the Services as used, as a kube-apiserver does before it
// stores a Service. The kube-apiserver frees an address that no Service gets.
func (p *Plan) reserveAddresses(ctx context.Context, store *Store) error {
	for root, services := range p.services() {
		for _, table := range []string{portTable, allocations + "/serviceips", allocations + "/secondaryserviceips"} {
			if err := p.reserve(ctx, store, root+table, services); err != nil {
				return fmt.Errorf("reserve the addresses of the Services: %w", err)
			}
		}
	}
	return nil
}

func (p *Plan) reserve(ctx context.Context, store *Store, key string, services []string) error {
	for {
		found, err := store.get(ctx, []string{key})
		if err != nil || len(found) == 0 {
			return err
		}
		table := kubeobject.ParseAllocation(found[0].Value)
		if table == nil {
			return nil
		}
		before := table.Data
		for _, service := range services {
			for _, address := range p.wanted[service].Addresses {
				table.Reserve(address)
			}
			if old := p.source.related[key]; old != nil && p.wanted[service].encrypted() {
				table.ReserveAll(kubeobject.ParseAllocation(old.value))
			}
		}
		if bytes.Equal(before, table.Data) {
			return nil
		}
		// The next round sees whether the write has succeeded.
		if _, err := store.txn(ctx, &pb.TxnRequest{Compare: unchanged(key, found[0].ModRevision), Success: putOps(key, table.Value())}); err != nil {
			return err
		}
	}
}
