package clientcerts

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"muster/kvserver/report"
)

// selfSigned writes the address with all its bytes, as openssl does.
func selfSigned(t *testing.T, address []byte) *tls.Certificate {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	names, err := asn1.Marshal([]asn1.RawValue{{Class: asn1.ClassContextSpecific, Tag: 7, Bytes: address}})
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{ExtraExtensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 17}, Value: names}}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
}

// The handshake is real, so that a change of the error text in crypto/tls fails this test.
func TestUnparsableCertificateIsRecorded(t *testing.T) {
	mapped, plain := net.ParseIP("::ffff:127.0.0.1"), net.IP{127, 0, 0, 1}
	for address, want := range map[string]string{string(mapped): "SAN iPAddress contains IPv4-mapped IPv6 address", string(plain): ""} {
		port := &tls.Config{
			Certificates: []tls.Certificate{*selfSigned(t, plain)}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool(),
		}
		presented := selfSigned(t, []byte(address))
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		go func() {
			present := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return presented, nil }
			conn, err := tls.Dial("tcp", listener.Addr().String(), &tls.Config{InsecureSkipVerify: true, GetClientCertificate: present})
			if err == nil {
				_, _ = io.Copy(io.Discard, conn) // until the refusal
				_ = conn.Close()
			}
		}()
		conn, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		var clients Clients
		clients.TrackRefusal(conn, tls.Server(conn, port).Handshake(), port)
		var got string
		for _, u := range clients.Unparsable(time.Now()) {
			got += strings.TrimPrefix(u.Address+u.Reason, report.OwnMachine)
		}
		if got != want {
			t.Errorf("%x: recorded %q, want %q", address, got, want)
		}
	}
}

func TestUnparsableCertificatesAreBounded(t *testing.T) {
	var clients Clients
	now := time.Now()
	for i := range 1000 {
		clients.sawUnparsable(fmt.Sprint(i/2), "a\x1b\n\u202e\xff"+strings.Repeat("b", 10_000), now)
	}
	got := clients.Unparsable(now)
	if len(got) != mostUnparsable || got[0].Address != "499" || got[1].Address != "498" {
		t.Fatalf("recorded %v", got)
	}
	if want := "a" + strings.Repeat("b", longestReason-1); got[0].Reason != want {
		t.Errorf("the reason is %q", got[0].Reason)
	}
	if later := clients.Unparsable(now.Add(report.UnparsableKept + time.Second)); len(later) > 0 {
		t.Errorf("clients that have gone are reported: %v", later)
	}
}
