package peerport

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"time"

	"muster/kvserver/internal/network/quicksocket"
	"muster/kvserver/sockets"
)

// addressHeadStart is how long the address of a connection is checked before its owner is asked.
const addressHeadStart = 200 * time.Millisecond

// SourceOf returns the first IP address in the peer URLs of a member; the zero Addr if they have only names.
func SourceOf(peerURLs []string) netip.Addr {
	for _, text := range peerURLs {
		if u, err := url.Parse(text); err == nil {
			if ip, err := netip.ParseAddr(u.Hostname()); err == nil && !ip.IsUnspecified() {
				return ip
			}
		}
	}
	return netip.Addr{}
}

func (c Config) dialSocket(ctx context.Context, network, at string) (net.Conn, error) {
	if c.Platform != nil {
		return c.Platform.Dial(ctx, network, at)
	}
	conn, err := sockets.DialFrom(ctx, c.Source, network, at)
	return quicksocket.Of(conn), err
}

// Owner is a member to which a certificate was issued.
type Owner struct {
	// Addresses are those of its peer URLs.
	Addresses []string
	// Started is false while it joins. It does not listen yet then.
	Started bool
}

// checkSource accepts a certificate from an address that it has. From any other one, the member at the
// owner's peer URL must have the same key: a machine that the member has left keeps a certificate for it.
func (p *Port) checkSource(certificate *x509.Certificate, from net.Addr, protocol Protocol) error {
	if p.config.CheckAddress == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), p.config.OpenTimeout) // names may have to be looked up
	defer cancel()
	if p.config.Owners == nil {
		return p.config.CheckAddress(ctx, certificate, from)
	}
	owners := p.config.Owners(certificate)
	verdicts, pending := make(chan error, 1), 0
	go func() { verdicts <- p.config.CheckAddress(ctx, certificate, from) }()
	var refusal error
	select {
	case refusal = <-verdicts:
		if refusal == nil {
			return nil
		}
	case <-time.After(addressHeadStart): // a name server that is down must not keep a member out
		pending++
	}
	proofs := make(chan bool)
	for _, owner := range owners {
		if protocol == Join && !owner.Started {
			return nil // it only learns the member list
		}
		for _, address := range owner.Addresses {
			pending++
			go func() {
				select {
				case proofs <- p.serves(ctx, address, certificate):
				case <-ctx.Done():
				}
			}()
		}
	}
	for ; pending > 0; pending-- {
		select {
		case refusal = <-verdicts:
			if refusal == nil {
				return nil
			}
		case proven := <-proofs:
			if proven {
				return nil
			}
		case <-ctx.Done():
			return errors.Join(refusal, ctx.Err())
		}
	}
	return refusal
}

// serves reports whether the member at an address has the key of a certificate. It sends no opening line, so
// that member does not check this connection in turn.
func (p *Port) serves(ctx context.Context, address string, certificate *x509.Certificate) bool {
	secure := p.config.ClientTLS.Clone()
	name, err := serverName(address)
	if secure == nil || err != nil {
		return false
	}
	secure.ServerName, secure.NextProtos = name, []string{string(Join)}
	conn, err := sockets.Connect(ctx, address, p.config.dialSocket)
	if err != nil {
		return false
	}
	secured := tls.Client(conn, secure)
	defer secured.Close() //nolint:errcheck // only a handshake was sent
	if secured.HandshakeContext(ctx) != nil {
		return false
	}
	served := secured.ConnectionState().PeerCertificates
	return len(served) > 0 && bytes.Equal(served[0].RawSubjectPublicKeyInfo, certificate.RawSubjectPublicKeyInfo)
}
