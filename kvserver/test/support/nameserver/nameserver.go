// Package nameserver answers the DNS queries of tests.
package nameserver

import (
	"context"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"muster/kvserver/test/support/loopback"
)

// Use makes this process look up names at a server with these SRV records until the test
// ends. Every host has the address loopback.Host. Other tests must not run in parallel.
func Use(t testing.TB, services map[string][]dnsmessage.SRVResource) {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	before := net.DefaultResolver
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "udp", conn.LocalAddr().String())
	}}
	t.Cleanup(func() {
		net.DefaultResolver = before
		_ = conn.Close()
	})
	go func() {
		packet := make([]byte, 1500)
		for {
			n, from, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			if reply := answer(packet[:n], services); reply != nil {
				_, _ = conn.WriteTo(reply, from)
			}
		}
	}()
}

// answer returns nil for what is not a query.
func answer(packet []byte, services map[string][]dnsmessage.SRVResource) []byte {
	var message dnsmessage.Message
	if message.Unpack(packet) != nil || len(message.Questions) != 1 {
		return nil
	}
	question := message.Questions[0]
	head := dnsmessage.ResourceHeader{Name: question.Name, Type: question.Type, Class: question.Class, TTL: 1}
	message.Response, message.Additionals = true, nil
	switch question.Type {
	case dnsmessage.TypeSRV:
		for _, resource := range services[question.Name.String()] {
			message.Answers = append(message.Answers, dnsmessage.Resource{Header: head, Body: &resource})
		}
		if len(message.Answers) == 0 {
			message.RCode = dnsmessage.RCodeNameError
		}
	case dnsmessage.TypeA:
		address := netip.MustParseAddr(loopback.Host()).As4()
		message.Answers = []dnsmessage.Resource{{Header: head, Body: &dnsmessage.AResource{A: address}}}
	}
	reply, err := message.Pack()
	if err != nil {
		return nil
	}
	return reply
}
