package kube

import (
	"context"
	"fmt"
	"net"
	"path"
	"slices"

	"muster/pki"
	"muster/pki/pemfile"
	"muster/provision/hint"
	"muster/provision/internal/engine"
)

// CheckNames refuses new server certificates without an optional name by which a kube-apiserver calls the member.
func (p Plane) CheckNames(ctx context.Context, bundle pki.Bundle) error {
	lost := map[string][]string{}
	for _, h := range p.Run.Hosts {
		if names, _ := LostNames(h, bundle); len(names) > 0 {
			lost[h.Name] = names
		}
	}
	if len(lost) == 0 {
		return nil
	}
	servers, _, unread := p.read(ctx, Machines(p.Run))
	if unread != nil {
		p.Run.Report(engine.Warning, "certificates", "", "it is unknown by which names some kube-apiservers call the members: "+unread.Error())
	}
	for _, server := range servers {
		stores, _ := p.Owner.ReadStores(ctx, server.host.Remote, server.host.Name, server.Component, p.Members) // only the manifest can fail
		for _, list := range stores.Lists {
			for _, store := range list.Have {
				name, _, _ := net.SplitHostPort(store.Address())
				if slices.Contains(lost[store.Member.Name], name) {
					return hint.Add(fmt.Errorf("%s uses %s, and the new certificate of %s lacks %s", server, store.URL, store.Member.Name, name),
						fmt.Sprintf("give that kube-apiserver %s first, or add %s to pki.extraSANs and have it signed", store.Member.ClientURL(), name))
				}
			}
		}
	}
	return ctx.Err()
}

// LostNames returns the optional names that the next server certificate lacks, unless the installed one lacks them, too.
func LostNames(h *engine.Host, bundle pki.Bundle) (names []string, installed bool) {
	var text string
	for _, f := range h.Want.Files {
		if path.Base(f.Path) == "server.crt" {
			text = h.Facts.Files[f.Path].Text
		}
	}
	have, next := pemfile.Leaf([]byte(text)), pemfile.Leaf(bundle.Hosts[h.Name].Server.Cert)
	for _, name := range []string{h.Name, h.Address, "localhost", "127.0.0.1", "::1"} {
		mayBeUsed := have == nil || have.VerifyHostname(name) == nil
		if mayBeUsed && next != nil && next.VerifyHostname(name) != nil {
			names = append(names, name)
		}
	}
	return names, have != nil
}
