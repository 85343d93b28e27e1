package collector

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/connpool"
)

// getFrom reads keys at the member of a host, without a quorum.
func (c *reader) getFrom(ctx context.Context, h *Host) Get {
	return func(key string, options ...clientv3.OpOption) (*clientv3.GetResponse, error) {
		get := func(ctx context.Context, client *connpool.Client) (*clientv3.GetResponse, error) {
			return client.Get(ctx, key, append(options, clientv3.WithSerializable())...)
		}
		return ask(ctx, through(h), c.client, h.Serving.ClientURL, get)
	}
}

func answersReads(h diagnosis.Host) bool {
	return h.Member.OrZero().Led() && h.Member.OrZero().OwnRoute && !h.Member.OrZero().Denied
}

// readHeld asks the member that has come furthest.
func (c *reader) readHeld(ctx context.Context) {
	at := -1
	for i, h := range c.Hosts {
		if answersReads(h) && (at < 0 || h.Member.OrZero().View.Revision > c.Hosts[at].Member.OrZero().View.Revision) {
			at = i
		}
	}
	if at < 0 || c.Setup.Partial {
		return
	}
	held := diagnosis.KubeIdentity{ClusterID: hexID(c.Hosts[at].Member.OrZero().View.ClusterID)}
	if !c.o.NewKubernetes {
		held.Known = c.knownKubernetes(held.ClusterID, c.Hosts[at].History.OrZero().History)
	}
	held.Prefix, held.Neighbours = held.Known.Prefix, held.Known.Neighbours
	if held.Known.Created == 0 {
		held.Prefix, held.Neighbours = c.firstPrefix()
	}
	err := readIdentity(&held, c.getFrom(ctx, c.hosts[at]), c.Now)
	c.KubeIdentity = readingOf(held, err)
}

// knownKubernetes returns the last one that the state file or a host has for a cluster. A colleague may have
// accepted a new one since this workstation has looked.
func (c *reader) knownKubernetes(clusterID, history string) (known diagnosis.Kubernetes) {
	ledger := c.Ledger.OrZero()
	createdAgain := ledger.History != "" && history != "" && ledger.History != history
	if ledger.ClusterID == clusterID && !createdAgain {
		known = diagnosis.Kubernetes(ledger.Kubernetes)
	}
	for _, h := range c.hosts {
		if seen := h.Facts.LastSeen; seen.ClusterID == clusterID && seen.Kubernetes.Seen.After(known.Seen) {
			known = diagnosis.Kubernetes(seen.Kubernetes)
		}
	}
	return known
}

// firstPrefix chooses the Kubernetes to remember.
func (c *reader) firstPrefix() (prefix string, others []string) {
	used := diagnosis.Prefixes(c.APIServers())
	prefix = diagnosis.KubernetesPrefix(cmp.Or(append([]string{c.o.EtcdPrefix}, used...)...))
	return prefix, slices.DeleteFunc(used, func(other string) bool { return other == prefix })
}

// uid matches that of a namespace, which is the first one in both protobuf and JSON.
var uid = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

func readIdentity(h *diagnosis.KubeIdentity, get Get, now time.Time) error {
	got, err := get(h.Key())
	if err != nil {
		return err
	}
	h.Seen, h.Revision = now.UTC().Truncate(time.Second), got.Header.Revision
	for _, kv := range got.Kvs {
		if h.Created = kv.CreateRevision; !strings.HasPrefix(string(kv.Value), "k8s:enc:") {
			h.UID = string(uid.Find(kv.Value))
		}
	}
	return nil
}
