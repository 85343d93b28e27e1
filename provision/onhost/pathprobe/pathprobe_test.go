package pathprobe

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/loopback"
)

func served(t *testing.T) *Client {
	requests, toHost := io.Pipe()
	fromHost, answers := io.Pipe()
	go func() { _ = answers.CloseWithError(Serve(t.Context(), requests, answers)) }()
	t.Cleanup(func() { _ = toHost.Close() })
	return NewClient(toHost, fromHost)
}

func TestOutcomes(t *testing.T) {
	c, address := served(t), loopback.Address(t)
	check := func(standIn string, want Outcome) {
		t.Helper()
		if got, err := c.Try(t.Context(), Try{Address: address, StandIn: standIn}); err != nil || got.Outcome != want {
			t.Errorf("%+v, %v; want %s", got, err, want)
		}
	}
	listen := func(c *Client, want Outcome, addresses ...string) {
		t.Helper()
		if got, err := c.Listen(t.Context(), "a", addresses...); err != nil || got.Outcome != want {
			t.Fatalf("listen: %+v, %v; want %s", got, err, want)
		}
	}
	listen(c, Works, address)
	check("a", Works)
	check("b", Stranger)
	listen(served(t), Refused, address)
	listen(c, Works)
	check("a", Refused)
}

func TestConnectsFromTheAddressOfTheMember(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	try := Try{Address: server.Listener.Addr().String(), Source: netip.MustParseAddrPort(loopback.Address(t)).Addr(), Handshake: true}
	conn, err := try.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if from := netip.MustParseAddrPort(conn.LocalAddr().String()).Addr(); from != try.Source {
		t.Errorf("connects from %v, want %v", from, try.Source)
	}
	if got := try.Exchange(t.Context(), conn, time.Minute); !bytes.Equal(got.Certificate, server.Certificate().Raw) {
		t.Errorf("the result lacks the certificate: %+v", got)
	}
}

func TestProgramThatDoesNotRunGivesNoResult(t *testing.T) {
	_, err := NewClient(io.Discard, strings.NewReader("sh: Permission denied\n")).Try(t.Context(), Try{})
	if err == nil || err.Error() != "sh: Permission denied" {
		t.Errorf("error %v", err)
	}
}

// With another error, musterd logs a warning.
func TestHandshakeEndsForTheMemberWithEOF(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	near, far := net.Pipe()
	defer far.Close()
	go Try{Handshake: true}.Exchange(t.Context(), near, time.Minute)
	member := tls.Server(far, &tls.Config{Certificates: server.TLS.Certificates, ClientAuth: tls.RequireAnyClientCert})
	if err := member.Handshake(); !errors.Is(err, io.EOF) {
		t.Errorf("the handshake ends with %v", err)
	}
}
