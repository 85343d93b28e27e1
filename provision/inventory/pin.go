package inventory

import (
	"errors"
	"fmt"

	"muster/provision/inventory/internal/yamledit"
)

// ErrNotListed means that the inventory has no entry for a machine.
var ErrNotListed = errors.New("the inventory does not list this machine")

// PinHostKey adds the host key of a machine to the text from which the cluster was loaded.
// The name is that of a controller or a kube-apiserver, or the address of a bastion.
func (c *Cluster) PinHostKey(text []byte, name, fingerprint string) ([]byte, error) {
	found := false
	for _, ssh := range c.sshOf(name) {
		if c.doc.given(ssh.field + ".hostKey") {
			continue
		}
		var err error
		text, err = yamledit.Add(text, c.doc.index, append(ssh.path, "hostKey"), fingerprint, "address")
		if err != nil {
			return nil, fmt.Errorf("%s: add the host key of %s: %w", c.File(), name, err)
		}
		found = true
	}
	if !found {
		return nil, ErrNotListed
	}
	return text, nil
}

// AddInternalAddress adds the internalAddress of the host at a position to the text from which the
// cluster was loaded. It fails if the text has one.
func (c *Cluster) AddInternalAddress(text []byte, host int, address string) ([]byte, error) {
	return yamledit.Add(text, c.doc.index, []any{"controllers", host, "internalAddress"}, address, "address")
}

// AddMetricsAddress does the same for the metricsAddress of its server.
func (c *Cluster) AddMetricsAddress(text []byte, host int, address string) ([]byte, error) {
	return yamledit.Add(text, c.doc.index, []any{"controllers", host, "server", "metricsAddress"}, address, "address")
}

// place is the position of a value in the document.
type place struct {
	field string
	path  []any
}

func (p place) key(name string) place {
	return place{join(p.field, name), append(p.path[:len(p.path):len(p.path)], name)}
}

func (p place) item(i int) place {
	return place{element(p.field, i), append(p.path[:len(p.path):len(p.path)], i)}
}

// sshOf returns the places of the SSH settings that belong to a machine.
func (c *Cluster) sshOf(name string) []place {
	var found []place
	bastions := func(p place, s *SSH) {
		for p = p.key("bastion"); s != nil && c.doc.given(p.field); p, s = p.key("bastion"), s.Bastion {
			if s.Address == name {
				found = append(found, p)
			}
		}
	}
	bastions(place{}.key("ssh"), c.SSH.Bastion)
	for i, h := range c.Hosts {
		ssh := place{}.key("controllers").item(i).key("ssh")
		if h.Name == name {
			found = append(found, ssh)
		}
		bastions(ssh, h.SSH.Bastion)
	}
	for i, a := range c.APIServers() {
		ssh := place{}.key("kubernetes").key("apiservers").item(i).key("ssh")
		if _, both := c.Controller(a); a.Name == name && !both {
			found = append(found, ssh)
		}
		bastions(ssh, a.SSH.Bastion)
	}
	return found
}

// ErrYAMLForm means that the text of an inventory has a form to which a value cannot be added, for
// example because an alias shares the mapping with another place.
var ErrYAMLForm = yamledit.ErrForm
