package collector

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/workstation"
)

var errNoClient = errors.New("a process listens there, and the workstation has no valid certificate to ask it")

// statusAt asks the member at a client URL through a host. A server of another CA counts as absent.
func (c *reader) statusAt(ctx context.Context, from *Host, at string) (*clientv3.StatusResponse, error) {
	r := route{}
	if from != nil {
		r = outward(from, at)
	}
	if err := r.reaches(ctx, c.client, at); err != nil {
		return nil, err
	}
	if c.client == nil {
		return nil, fmt.Errorf("%s: %w", at, errNoClient)
	}
	status, err := ask(ctx, r, c.client, at, func(ctx context.Context, client *connpool.Client) (*clientv3.StatusResponse, error) {
		return client.Status(ctx, at)
	})
	if err == nil {
		return status, nil
	}
	if rejected := r.rejects(ctx, c.client, at); rejected != nil {
		return nil, absent("%w", rejected)
	}
	return nil, fmt.Errorf("%s: %w", at, err)
}

// findUnlisted asks the members that no host of the inventory has.
func (c *reader) findUnlisted(ctx context.Context, seen diagnosis.Evidence) {
	from := c.anyHost(nil)
	if at := slices.IndexFunc(seen.Hosts, func(h diagnosis.Host) bool { return h.Serves() && !h.IsUnreachable() }); at >= 0 {
		from = c.hosts[at]
	}
	for _, m := range seen.MemberList() {
		ours := slices.ContainsFunc(seen.Hosts, func(h diagnosis.Host) bool {
			return h.Facts.OrZero().MemberID == hexID(m.ID) || h.AnsweredID() == hexID(m.ID) || slices.Contains(m.PeerURLs, h.PeerURL)
		})
		if ours || len(m.ClientURLs) == 0 {
			continue
		}
		status, err := c.statusAt(ctx, from, m.ClientURLs[0])
		c.Unlisted = append(c.Unlisted, diagnosis.UnlistedMember{
			Name: m.Name, ID: hexID(m.ID), Dropped: c.droppedOnPurpose(m.Name, m.ClientURLs[0]),
			Led: readingOf(err == nil && status.Leader != 0 && status.Header.MemberId == m.ID, err),
		})
	}
}

// findFormer asks at the addresses of the members of replaced clusters. Their machines are meant to
// be off, so an address that accepts no connection is no failed reading.
func (c *reader) findFormer(ctx context.Context, seen diagnosis.Evidence) {
	ledger := seen.OwnLedger()
	for _, old := range ledger.LeftBehind {
		reused := slices.ContainsFunc(c.hosts, func(h *Host) bool { return h.Want.Member.ClientURL == old.ClientURL })
		if !reused && old.ClusterID != ledger.ClusterID {
			c.Former = append(c.Former, diagnosis.FormerMember{Name: old.Name, ClientURL: old.ClientURL, ClusterID: old.ClusterID})
		}
	}
	var all sync.WaitGroup
	for i := range c.Former {
		all.Go(func() {
			old := &c.Former[i]
			status, err := c.statusAt(ctx, c.anyHost(nil), old.ClientURL)
			if errors.Is(err, errNoConnection) {
				err = absent("%w", err)
			} else if err != nil { // a former member without a quorum accepts connections, and does not answer
				err = hint.Add(err, "if the former machine of "+old.Name+" still runs at that address, turn it off")
			}
			old.Runs = readingOf(err == nil && hexID(status.Header.ClusterId) == old.ClusterID, err)
		})
	}
	all.Wait()
}

// droppedOnPurpose reports whether the checkout knows a member that its inventory lacks. If it does not, the
// checkout is older than the member. A certificate stands in for the member list of an interrupted apply, or of a
// release before 0.12.0.
func (c *reader) droppedOnPurpose(name, clientURL string) bool {
	listed, former := workstation.Listed(c.cluster, clientURL)
	at, err := url.Parse(clientURL)
	return listed || !former && err == nil && workstation.HasCertificate(c.cluster, name, at.Hostname())
}
