package collector

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"muster/provision/internal/diagnosis"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// balancerTries is the number of connections that show which members are behind an address.
const balancerTries = 12

func (s Step) readLists(ctx context.Context, host *remote.Host, stores Stores) []diagnosis.KubeList {
	lists := make([]diagnosis.KubeList, len(stores.Lists))
	for i, l := range stores.Lists {
		if !l.IsFor(s.Owner.Cluster) && !l.has(StayingMember, LeavingMember) {
			continue
		}
		lists[i] = diagnosis.KubeList{Endpoints: s.readEndpoints(ctx, host, l), Fix: stores.Instruction()}
		all := stores.WithMembers(i, s.Members)
		switch {
		case l.Outdated():
		case l.has(OtherStore):
			lists[i].Fix = fmt.Sprintf("make %s lead to the members that stay, or %s", strings.Join(l.URLs(), ","), all.Instruction())
		case len(l.Have) < len(s.Members.Staying):
			lists[i].Fix = all.Instruction()
		default:
			lists[i].Fix = "let " + stores.machine + " connect to the client ports of all members"
		}
	}
	return lists
}

func (s Step) goes(member inventory.Host) bool {
	return slices.ContainsFunc(s.Going, func(h inventory.Host) bool { return h.ClientURL() == member.ClientURL() })
}

func (s Step) readEndpoints(ctx context.Context, host *remote.Host, l StoreList) []diagnosis.Endpoint {
	stores := slices.DeleteFunc(slices.Clone(l.Have), func(store Store) bool { return store.Role == FormerMember })
	endpoints := make([]diagnosis.Endpoint, len(stores))
	var all sync.WaitGroup
	for i, store := range stores {
		all.Go(func() { endpoints[i] = s.readEndpoint(ctx, host, store) })
	}
	all.Wait()
	return endpoints
}

func (s Step) readEndpoint(ctx context.Context, host *remote.Host, store Store) diagnosis.Endpoint {
	e := diagnosis.Endpoint{Address: store.Address(), Goes: store.Role != OtherStore && s.goes(store.Member), Open: store.Try(ctx, host)}
	if !e.Open.Present() || e.Goes || store.Role == StayingMember {
		return e
	}
	if store.Role == OtherStore {
		e.Balancer = readingOf(s.readBalancer(ctx, host, store))
	}
	if !e.Balancer.OrZero().OnlyGoing && store.Misnamed(ctx, host) {
		e.Open = readingOf(false, absent("the certificate at %s lacks that address", e.Address))
	}
	return e
}

func (s Step) readBalancer(ctx context.Context, host *remote.Host, store Store) (b diagnosis.Balancer, failure error) {
	if strings.HasPrefix(store.URL, "http://") {
		return b, absent("it has no TLS")
	}
	var going []*x509.Certificate
	for _, h := range s.Going {
		if cert := s.certificateOf(ctx, host, h); cert != nil {
			going = append(going, cert)
		}
	}
	for range balancerTries {
		cert, err := CertificateAt(ctx, host, store.Address())
		switch {
		case err != nil:
			failure = err
		case slices.ContainsFunc(going, cert.Equal):
			b.OnlyGoing = true
		default:
			return diagnosis.Balancer{}, nil
		}
	}
	if !b.OnlyGoing {
		return b, failure
	}
	name, _, err := net.SplitHostPort(store.Address())
	b.OthersFit = slices.ContainsFunc(s.Members.Staying, func(h inventory.Host) bool {
		if s.goes(h) {
			return false
		}
		cert := s.certificateOf(ctx, host, h)
		return cert != nil && cert.VerifyHostname(name) == nil
	})
	return b, err
}

// certificateOf returns the certificate of a member, or nil if it answers no machine.
func (s Step) certificateOf(ctx context.Context, own *remote.Host, member inventory.Host) *x509.Certificate {
	for _, from := range slices.Concat(s.Routes[:min(2, len(s.Routes))], []*remote.Host{own}) {
		if cert, err := CertificateAt(ctx, from, Store{URL: member.ClientURL()}.Address()); err == nil {
			return cert
		}
	}
	return nil
}
