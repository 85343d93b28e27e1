package tlsbatch

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"testing"
)

type countedWrites struct {
	net.Conn
	count int
}

func (c *countedWrites) Write(p []byte) (int, error) {
	c.count++
	return c.Conn.Write(p)
}

func TestRecordsAreSentTogether(t *testing.T) {
	public, key, _ := ed25519.GenerateKey(nil)
	certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, key)
	if err != nil {
		t.Fatal(err)
	}
	near, far := net.Pipe()
	defer far.Close()
	writes := &countedWrites{Conn: near}
	sender := tls.Client(Socket(writes), &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true})
	receiver := tls.Server(far, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}}, SessionTicketsDisabled: true})
	go receiver.Handshake()
	if err := sender.Handshake(); err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	for size, want := range map[int]int{1: 1, recordBytes: 1, recordBytes + 1: 1, heldBytes: 1, 2*heldBytes + 1: 3} {
		sent, got := make([]byte, size), make([]byte, size)
		rand.Read(sent)
		writes.count = 0
		go func() { _, err := io.ReadFull(receiver, got); done <- err }()
		if n, err := Write(sender, sent); n != size || err != nil || <-done != nil || !bytes.Equal(sent, got) || writes.count != want {
			t.Fatalf("%d of %d bytes were sent in %d writes, want %d: %v", n, size, writes.count, want, err)
		}
	}

	go func() { _, err := Write(sender, make([]byte, heldBytes)); done <- err }()
	far.Read(make([]byte, 1))
	if err := sender.Close(); err != nil || <-done == nil {
		t.Errorf("Close has not interrupted a write: %v", err)
	}
}
