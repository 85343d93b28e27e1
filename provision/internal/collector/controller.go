package collector

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"

	"gopkg.in/yaml.v3"

	"muster/pki/pemfile"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// place is the machine of a component.
type place struct {
	name string
	// addresses are the name and the addresses that the inventory has for it.
	addresses []string
	// foreign are its kube-apiservers that use another store.
	foreign []Component
}

func placeOf(c *inventory.Cluster, machine string) *place {
	here := &place{name: machine, addresses: []string{machine}}
	for _, h := range c.Hosts {
		if h.Name == machine {
			here.addresses = append(here.addresses, h.Address, h.InternalAddress, h.ClientHost())
		}
	}
	for _, a := range c.APIServers() {
		if a.Name == machine {
			here.addresses = append(here.addresses, a.Address)
		}
	}
	return here
}

// Target returns the HOST:PORT to which a controller that runs connects.
func (p Component) Target(ctx context.Context, host *remote.Host) (string, error) {
	server, file := p.Flag("master"), p.Flag("kubeconfig")
	if server == "" && file != "" {
		texts, err := readWhole(ctx, host, "read the kubeconfig of the "+p.Name, p.sees(file))
		if err != nil {
			return "", err
		}
		server = serverIn(texts[0])
	}
	u, err := url.Parse(server)
	if err != nil || u.Hostname() == "" {
		u, err = url.Parse("https://" + server)
	}
	if err != nil || u.Hostname() == "" {
		return "", errors.New("neither --master nor --kubeconfig names its kube-apiserver")
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")), nil
}

// serverIn returns the server URL of the kubeconfig's current context; empty if the context names no server.
func serverIn(kubeconfig string) string {
	var config struct {
		Current  string `yaml:"current-context"`
		Contexts []struct {
			Name    string
			Context struct{ Cluster string }
		}
		Clusters []struct {
			Name    string
			Cluster struct{ Server string }
		}
	}
	if yaml.Unmarshal([]byte(kubeconfig), &config) != nil { // the error can quote a key
		return ""
	}
	for _, context := range config.Contexts {
		for _, cluster := range config.Clusters {
			if context.Name == config.Current && cluster.Name == context.Context.Cluster {
				return cluster.Cluster.Server
			}
		}
	}
	return ""
}

// Uses reports whether the Target of a controller is one of the cluster's kube-apiservers. All are from
// ControlPlane.Read. Behind a load balancer or an unknown name, the certificate identifies the
// kube-apiserver. An error means that it is unknown.
func (p Component) Uses(ctx context.Context, host *remote.Host, target string, servers []Component) (bool, error) {
	return p.uses(target, servers, func() (*x509.Certificate, error) { return CertificateAt(ctx, host, target) })
}

func (p Component) uses(target string, servers []Component, shown func() (*x509.Certificate, error)) (bool, error) {
	listens := func(server Component) bool { return server.listensAt(target, p.place.name) }
	if own, foreign := slices.ContainsFunc(servers, listens), slices.ContainsFunc(p.place.foreign, listens); own != foreign {
		return own, nil
	}
	cert, err := shown()
	if err != nil {
		return false, fmt.Errorf("it talks to %s, which does not answer: %w", target, err)
	}
	shows := func(server Component) bool { return cert.Equal(pemfile.Leaf([]byte(server.Serving.Text))) }
	if own, foreign := slices.ContainsFunc(servers, shows), slices.ContainsFunc(p.place.foreign, shows); own != foreign {
		return own, nil
	}
	return false, fmt.Errorf("it talks to %s, and muster cannot tell which kube-apiserver that is", target)
}

// listensAt reports whether a client on a machine reaches a kube-apiserver at an address.
func (p Component) listensAt(target, machine string) bool {
	host, port, err := net.SplitHostPort(target)
	if err != nil {
		return false
	}
	if host == "localhost" {
		host = "127.0.0.1"
	}
	ip, bound := net.ParseIP(host), net.ParseIP(p.Flag("bind-address"))
	switch local := ip.IsLoopback() || ip.IsUnspecified(); {
	case p.PID == "" || port != p.port() || local && machine != p.place.name:
		return false
	case bound != nil && !bound.IsUnspecified():
		return bound.Equal(ip)
	default:
		return local || slices.Contains(p.place.addresses, host) || ip != nil && ip.Equal(net.ParseIP(p.Flag("advertise-address")))
	}
}

// CertificateAt returns the certificate that a machine is shown at an address. It is not checked against a CA.
func CertificateAt(ctx context.Context, host *remote.Host, address string) (*x509.Certificate, error) {
	ctx, cancel := within(ctx, host.Limit(askLimit))
	defer cancel()
	conn, err := host.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // only a handshake was sent
	name, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	client := tls.Client(conn, &tls.Config{ServerName: name, InsecureSkipVerify: true}) // the caller compares the certificate
	if err := client.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	return client.ConnectionState().PeerCertificates[0], nil
}
