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

// Outsider is a member that no host of the inventory has.
type Outsider struct {
	Name, ID string
	// Dropped reports that the checkout knows the member, so a person has removed it from the inventory.
	Dropped bool
	// Led reports whether it answers with a leader.
	Led Reading[bool]
}

// Former is a member of a replaced cluster, on a machine that the restore did not reach.
type Former struct {
	diagnosis.LeftBehind
	Runs Reading[bool]
}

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
		return nil, absence{rejected}
	}
	return nil, fmt.Errorf("%s: %w", at, err)
}

// findOutsiders asks the members that no host of the inventory has.
func (c *reader) findOutsiders(ctx context.Context, seen *Result) {
	from := c.anyHost(nil)
	if at := slices.IndexFunc(seen.Hosts, func(h diagnosis.Host) bool { return h.Member.Serves && h.Unreachable == "" }); at >= 0 {
		from = c.hosts[at]
	}
	for _, m := range c.memberList() {
		ours := slices.ContainsFunc(seen.Hosts, func(h diagnosis.Host) bool {
			return h.MemberID == hexID(m.ID) || h.Member.ID == hexID(m.ID) || slices.Contains(m.PeerURLs, h.PeerURL)
		})
		if ours || len(m.ClientURLs) == 0 {
			continue
		}
		status, err := c.statusAt(ctx, from, m.ClientURLs[0])
		c.Outsiders = append(c.Outsiders, Outsider{
			Name: m.Name, ID: hexID(m.ID), Dropped: c.droppedOnPurpose(m.Name, m.ClientURLs[0]),
			Led: readingOf(err == nil && status.Leader != 0 && status.Header.MemberId == m.ID, err),
		})
	}
}

// findFormer asks at the addresses of the members of replaced clusters. Their machines are meant to
// be off, so an address that accepts no connection is no gap.
func (c *reader) findFormer(ctx context.Context, seen *Result) {
	for _, old := range seen.Ledger.LeftBehind {
		reused := slices.ContainsFunc(c.hosts, func(h *Host) bool { return h.Want.Member.ClientURL == old.ClientURL })
		if !reused && old.ClusterID != seen.Ledger.ClusterID {
			c.Former = append(c.Former, Former{LeftBehind: diagnosis.LeftBehind{Name: old.Name, ClientURL: old.ClientURL, ClusterID: old.ClusterID}})
		}
	}
	var all sync.WaitGroup
	for i := range c.Former {
		all.Go(func() {
			old := &c.Former[i]
			status, err := c.statusAt(ctx, c.anyHost(nil), old.ClientURL)
			if errors.Is(err, errNoConnection) {
				err = absence{err}
			} else if err != nil { // a former member without a quorum accepts connections, and does not answer
				err = hint.Add(err, "if the former machine of "+old.Name+" still runs at that address, turn it off")
			}
			old.Runs = readingOf(err == nil && hexID(status.Header.ClusterId) == old.ClusterID, err)
		})
	}
	all.Wait()
}

func (r *Result) useOtherMembers() {
	for _, m := range r.Evidence.Outsiders {
		switch {
		case m.Led.Value || m.Led.State != Present && r.Evidence.contact(m.ID).Heard:
			r.Outsiders, r.OldInventory = append(r.Outsiders, m.Name), r.OldInventory || !m.Dropped
		case !m.Dropped && r.Of(m.Name).Name == "": // only replace removes a member whose name the inventory has
			r.Strangers = append(r.Strangers, diagnosis.Stranger{Name: m.Name, ID: m.ID})
		}
	}
	for _, m := range r.Evidence.Former {
		if m.Runs.Value {
			r.LeftBehind = append(r.LeftBehind, m.LeftBehind)
		}
	}
}

// droppedOnPurpose reports whether the checkout knows a member that its inventory lacks. If it does not, the
// checkout is older than the member. A certificate stands in for the member list of an interrupted apply, or of a
// release before 0.12.0.
func (c *reader) droppedOnPurpose(name, clientURL string) bool {
	listed, former := workstation.Listed(c.cluster, clientURL)
	at, err := url.Parse(clientURL)
	return listed || !former && err == nil && workstation.HasCertificate(c.cluster, name, at.Hostname())
}
