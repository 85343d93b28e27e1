package collector

import (
	"cmp"
	"context"
	"net"
	"path"
	"regexp"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/base/clock"
	"muster/provision/internal/diagnosis"
)

// leaseTime is how long the lease of a kube-apiserver lasts. It is renewed every 10 s.
const leaseTime = 15 * time.Second

// Get reads keys. An operation has its own connections to the members.
type Get func(key string, options ...clientv3.OpOption) (*clientv3.GetResponse, error)

// LeaseQuery asks the store which kube-apiservers work.
type LeaseQuery struct {
	// Prefix is their --etcd-prefix; empty for the default.
	Prefix string
	// Doubted are the leases of those that do not answer. Such a lease counts only after its next renewal.
	Doubted []string
	// Brief waits for no renewal.
	Brief bool
}

func (p Component) hasReconciler() bool {
	return cmp.Or(p.Flag("endpoint-reconciler-type"), "lease") == "lease"
}

// lease returns the name of the lease of a kube-apiserver; empty if it has none, or its flags do not tell.
func (p Component) lease() string {
	address := net.ParseIP(p.Flag("advertise-address"))
	if address == nil || address.IsUnspecified() || !p.hasReconciler() {
		return ""
	}
	return address.String()
}

// Read takes up to leaseTime if no lease is current, or one is doubted.
func (q LeaseQuery) Read(ctx context.Context, get Get) Reading[diagnosis.StoreUse] {
	prefix := path.Join("/", cmp.Or(q.Prefix, "registry"))
	system, err := get(path.Join(prefix, "namespaces/kube-system"), clientv3.WithKeysOnly())
	if err != nil {
		return readingOf(diagnosis.StoreUse{}, err)
	}
	use := diagnosis.StoreUse{HasObjects: true, HasNamespaces: len(system.Kvs) > 0}
	if !use.HasNamespaces {
		first, err := get("/", clientv3.WithPrefix(), clientv3.WithKeysOnly(), clientv3.WithLimit(1000))
		if err != nil {
			return readingOf(use, err)
		}
		use.HasObjects = first.More || slices.ContainsFunc(first.Kvs, func(kv *mvccpb.KeyValue) bool { return kubernetesKey.Match(kv.Key) })
	}
	for deadline := time.Now().Add(leaseTime); ; {
		last := q.Brief || time.Now().After(deadline)
		settled, err := q.readLeases(get, prefix, system.Header.Revision, &use)
		if settled || last || err != nil {
			return readingOf(use, err)
		}
		if err := clock.Pause(ctx, time.Second); err != nil {
			return readingOf(use, err)
		}
	}
}

// readLeases tells a renewal by its revision, so no clock matters.
func (q LeaseQuery) readLeases(get Get, prefix string, since int64, use *diagnosis.StoreUse) (settled bool, err error) {
	renewed := func(kv *mvccpb.KeyValue) bool { return kv.ModRevision > since }
	leases, err := get(path.Join(prefix, "masterleases")+"/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return false, err
	}
	use.Leases = nil
	for _, kv := range leases.Kvs {
		if name := path.Base(string(kv.Key)); renewed(kv) || !slices.Contains(q.Doubted, name) {
			use.Leases = append(use.Leases, name)
		}
	}
	settled = len(use.Leases) == len(leases.Kvs)
	if len(use.Leases) > 0 || !use.HasNamespaces {
		return settled, nil
	}
	identities, err := get(path.Join(prefix, "leases/kube-system/apiserver-"), clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return false, err
	}
	use.HasIdentities, use.Renewed = len(identities.Kvs) > 0, slices.ContainsFunc(identities.Kvs, renewed)
	return settled && (use.Renewed || !use.HasIdentities), nil
}

// leaseQuery waits for no renewal if each kube-apiserver is known to fail.
func (c *reader) leaseQuery() LeaseQuery {
	q := LeaseQuery{Prefix: c.o.EtcdPrefix, Brief: true}
	found := false
	for _, caller := range c.APIServerHosts {
		q.Brief = q.Brief && caller.APIServers.Present()
		for _, a := range caller.APIServers.OrZero() {
			if a.NotFound && !a.Listed {
				continue
			}
			found, q.Prefix = true, cmp.Or(q.Prefix, a.Prefix)
			q.Brief = q.Brief && (a.Stopped != "" || a.NoStore || a.Fails)
			if a.NotReady != "" && !a.Fails {
				q.Doubted = append(q.Doubted, a.Lease)
			}
		}
	}
	q.Brief = q.Brief && found
	return q
}

// kubernetesKey matches a key that each store of Kubernetes has, whatever --etcd-prefix is.
var kubernetesKey = regexp.MustCompile(`^/registry/|/namespaces/kube-system$|/(events|leases)/[^/]+/`)
