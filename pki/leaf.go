package pki

import (
	"cmp"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cloudflare/cfssl/csr"
)

// Files of a PKI directory. Operators copy them by these names.
const (
	caCert              = "ca.crt" // every CA to trust; the first one signs
	caKey               = "ca.key"
	caRecipients        = "ca.recipients" // the recipients of ca.key, or of all keys
	hostsDir            = "hosts"
	clientsDir          = "clients"
	serverName          = "server"
	peerName            = "peer"
	healthcheckClient   = "healthcheck-client"
	apiserverEtcdClient = "apiserver-etcd-client"
)

// HealthcheckUser is whom muster's own client certificate names: kubeadm's name
// for it, and the user when a cluster has auth on.
const HealthcheckUser = "kube-etcd-healthcheck-client"

// Role is what a certificate is for.
type Role string

// The roles. They appear in JSON output: do not rename.
const (
	CA     Role = "ca"
	Server Role = "server"
	Peer   Role = "peer"
	Client Role = "client"
)

// leaf is one certificate to have.
type leaf struct {
	path       string // relative, without extension
	role       Role
	host       string // empty for a client
	commonName string
	sans       []string // canonical, sorted, without repetition
	needed     []string // those of sans that it cannot do without
	usages     []x509.ExtKeyUsage
	store      func(*Bundle, Pair)
}

// load is what a bundle has for the leaf.
func (l leaf) load(b Bundle) Pair {
	switch l.role {
	case Server:
		return b.Hosts[l.host].Server
	case Peer:
		return b.Hosts[l.host].Peer
	}
	switch l.path {
	case healthcheckClient:
		return b.HealthcheckClient
	case apiserverEtcdClient:
		return b.APIServerEtcdClient
	}
	return b.Clients[cmp.Or(l.commonName, l.path)]
}

func (l leaf) certPath() string { return l.path + ".crt" }
func (l leaf) keyPath() string  { return l.path + ".key" }

// leaves lists the certificates of the spec in the order they are made. The
// names and usages are those of kubeadm's etcd certificates.
func (s Spec) leaves() []leaf {
	both := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	client := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	var all []leaf
	for _, h := range s.Hosts {
		dir := filepath.Join(hostsDir, h.Name)
		sans := h.sans()
		all = append(all,
			leaf{filepath.Join(dir, serverName), Server, h.Name, h.Name, sans, h.needed(), both, func(b *Bundle, p Pair) {
				pairs := b.Hosts[h.Name]
				pairs.Server = p
				b.Hosts[h.Name] = pairs
			}},
			leaf{filepath.Join(dir, peerName), Peer, h.Name, h.Name, sans, h.needed(), both, func(b *Bundle, p Pair) {
				pairs := b.Hosts[h.Name]
				pairs.Peer = p
				b.Hosts[h.Name] = pairs
			}})
	}
	return append(all,
		leaf{healthcheckClient, Client, "", HealthcheckUser, nil, nil, client, func(b *Bundle, p Pair) { b.HealthcheckClient = p }},
		leaf{apiserverEtcdClient, Client, "", "kube-apiserver-etcd-client", nil, nil, client, func(b *Bundle, p Pair) { b.APIServerEtcdClient = p }})
}

// client is the certificate of one more client, kept below clients/.
func client(name string) leaf {
	usages := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	return leaf{filepath.Join(clientsDir, name), Client, "", name, nil, nil, usages, func(b *Bundle, p Pair) { b.Clients[name] = p }}
}

// namelessDir is apart, because older releases would issue a file in clients/ again with a common name.
const namelessDir = clientsDir + "/no-common-name"

// namelessClient is a client whose certificate names no user.
func namelessClient(name string) leaf {
	l := client("")
	l.path = filepath.Join(namelessDir, name)
	l.store = func(b *Bundle, p Pair) { b.Clients[l.path] = p }
	return l
}

// subject gives a certificate without a common name another attribute: it needs a subject.
func (l leaf) subject() []csr.Name {
	if l.commonName != "" {
		return nil
	}
	return []csr.Name{{OU: filepath.Base(l.path)}}
}

// clients lists the certificates of further clients that the directory holds.
func (d directory) clients() (all []leaf, _ error) {
	for _, kind := range []struct {
		dir  string
		leaf func(name string) leaf
	}{{clientsDir, client}, {namelessDir, namelessClient}} {
		entries, err := os.ReadDir(d.path(kind.dir))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, e := range entries {
			if name, ok := strings.CutSuffix(e.Name(), ".crt"); ok && clientName.MatchString(name) {
				all = append(all, kind.leaf(name))
			}
		}
	}
	if _, err := os.Stat(d.path(monitoring().certPath())); err == nil {
		all = append(all, monitoring())
	}
	return all, nil
}
