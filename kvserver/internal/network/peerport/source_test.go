package peerport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"muster/pki"
)

func TestConnectionsComeFromTheAdvertisedAddress(t *testing.T) {
	server, _ := open(t, Config{Cluster: 7, Member: 1})
	for advertised, want := range map[string]string{
		"https://127.0.0.9:2380": "127.0.0.9", "https://192.0.2.1:2380": "127.0.0.1", "https://[::1]:2380": "127.0.0.1", "https://name:2380": "127.0.0.1",
	} {
		if other, err := net.Listen("tcp", want+":0"); err != nil {
			t.Skipf("this system has only one loopback address: %v", err)
		} else {
			other.Close()
		}
		client, _ := open(t, Config{Cluster: 7, Member: 2, Source: SourceOf([]string{advertised})})
		echo(t, server, RPC)
		conn, err := client.Dial(t.Context(), RPC, server.Addr().String(), 1)
		if err != nil {
			t.Fatalf("%s: %v", advertised, err)
		}
		if got := netip.MustParseAddrPort(conn.LocalAddr().String()).Addr().String(); got != want {
			t.Errorf("%s connects from %s", advertised, got)
		}
		conn.Close()
	}
}

// Every source is wrong here, as behind NAT.
func TestOtherSourcesNeedTheKeyOfTheRunningMember(t *testing.T) {
	local := []string{"127.0.0.1"}
	bundle, _, err := pki.Open(t.TempDir(), pki.Keys{}).Ensure(t.Context(), pki.Spec{
		Algorithm: pki.ECDSAP256, CALifetime: 24 * time.Hour, LeafLifetime: time.Hour,
		Hosts: []pki.Host{{Name: "a", SANs: local}, {Name: "b", SANs: local}, {Name: "former", SANs: local}},
	})

	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle.CA)
	elsewhere := errors.New("the connection comes from elsewhere")
	var owner atomic.Pointer[Owner]
	member := func(name string, id uint64) *Port {
		pair, err := tls.X509KeyPair(bundle.Hosts[name].Peer.Cert, bundle.Hosts[name].Peer.Key)
		if err != nil {
			t.Fatal(err)
		}
		config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert, NextProtos: Protocols()}
		port, _ := open(t, Config{
			Cluster: 7, Member: id, ServerTLS: config, ClientTLS: config,
			CheckAddress: func(context.Context, *x509.Certificate, net.Addr) error { return elsewhere },
			Owners:       func(*x509.Certificate) []Owner { return []Owner{*owner.Load()} },
		})
		return port
	}
	a, b, former := member("a", 1), member("b", 2), member("former", 2)
	for _, c := range []struct {
		name              string
		from              *Port
		protocol          Protocol
		started, admitted bool
	}{
		{"the member", b, Raft, true, true},
		{"its former machine", former, Raft, true, false},
		{"that machine asks for the members", former, Join, true, false},
		{"a member that joins asks for them", former, Join, false, true},
		{"it opens another protocol", former, RPC, false, false},
	} {
		owner.Store(&Owner{Addresses: []string{b.Addr().String()}, Started: c.started})
		conn, err := c.from.Dial(t.Context(), c.protocol, a.Addr().String(), 1)
		if (err == nil) != c.admitted || err != nil && !errors.Is(err, ErrRefused) {
			t.Errorf("%s: %v", c.name, err)
		}
		if err == nil {
			conn.Close()
		}
	}
}
