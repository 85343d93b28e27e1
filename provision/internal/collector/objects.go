package collector

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/internal/workstation/kubekeys"
)

// readObjects asks a member what the kube-apiservers leave open: whether any of them stores, and
// whether a changed EncryptionConfiguration still opens the Secrets.
func (c *reader) readObjects(ctx context.Context, configs []encryptionConfigs) {
	at := slices.IndexFunc(c.Hosts, answersReads)
	if at < 0 || c.Setup.Partial || len(c.APIServerHosts) == 0 {
		return
	}
	get := c.getFrom(ctx, c.hosts[at])
	c.Use = c.leaseQuery().Read(ctx, get)
	for i := range c.APIServerHosts {
		caller := &c.APIServerHosts[i]
		all := caller.Keys.OrZero()
		for j, keys := range all {
			if keys.First || !slices.Contains(keys.Changed, kubekeys.Encryption) {
				continue
			}
			needs, err := closedSecrets(get, path.Join("/", cmp.Or(c.o.EtcdPrefix, "registry"), "secrets")+"/", configs[i][j])
			if err != nil {
				caller.Keys = readingOf(all, fmt.Errorf("try the changed EncryptionConfiguration on the Secrets: %w", err))
				break
			}
			all[j].Lacks = needs
		}
	}
}

// closedSecrets returns the names of the keys that a configuration lacks, from the first page of Secrets that needs any.
func closedSecrets(get Get, prefix string, config []byte) (names []string, err error) {
	const page = 100
	lacking, err := kubekeys.Lacking(config)
	if err != nil {
		return nil, err
	}
	for from := prefix; ; {
		got, err := get(from, clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix)), clientv3.WithLimit(page))
		if err != nil {
			return nil, err
		}
		for _, kv := range got.Kvs {
			from = string(kv.Key) + "\x00"
			if name := oneLine(lacking(kv.Key, kv.Value)); name != "" && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		if len(names) > 0 || !got.More {
			return names, nil
		}
	}
}
