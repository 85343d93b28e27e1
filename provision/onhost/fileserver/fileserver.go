// Package fileserver lets one host hand files to other hosts during a run of muster, so that the files cross
// the link from the workstation only once.
//
// The server makes a key and a secret for each file, and tells its certificate and the secrets only to muster,
// over SSH. A receiver trusts only that certificate, sends a secret and gets the file. It needs only
// openssl, because it may have no program of muster yet.
package fileserver

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"muster/templates/shellword"
)

// Offer is the line of JSON that the server prints.
type Offer struct {
	Port int `json:"port"`
	// Certificate is in PEM format.
	Certificate string `json:"certificate"`
	// Secrets are in the order of the files.
	Secrets []string `json:"secrets"`
}

const (
	// serverName is in no certificate of a public CA, which openssl may trust as well.
	serverName = "handout.muster.invalid"
	// idleLimit frees the port before the lock of a vanished workstation ends.
	idleLimit = time.Minute
	// secretLimit is the time for the handshake and the secret.
	secretLimit = 10 * time.Second
)

// Script returns a shell script that reads a secret, and prints its file from the server at an address. It uses
// the path $1 for a temporary file. Only the checksum tells whether the output is complete.
func (o Offer) Script(address string, limit time.Duration) string {
	return fmt.Sprintf(`printf %%s %s >"$1"
fetched=0
timeout %d openssl s_client -quiet -verify_quiet -verify_return_error -verify_hostname %s -CAfile "$1" -connect %s || fetched=$?
rm -f "$1"
[ $fetched = 0 ]`, shellword.Literal(o.Certificate), int(limit.Seconds())+1, serverName, shellword.Literal(address))
}

// Serve offers files at an address, or at another port if that one is taken. It returns when in ends, or
// when it has sent nothing for a minute.
func Serve(ctx context.Context, in io.Reader, out io.Writer, address string, files []string) error {
	certificate, err := newCertificate()
	if err != nil {
		return fmt.Errorf("create a certificate: %w", err)
	}
	listener, err := listen(address)
	if err != nil {
		return err
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	s := server{files: files, idle: time.AfterFunc(idleLimit, stop)}
	defer s.idle.Stop()
	for range files {
		s.secrets = append(s.secrets, rand.Text())
	}
	bound, _ := listener.Addr().(*net.TCPAddr)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Certificate[0]})
	if err := json.NewEncoder(out).Encode(Offer{Port: bound.Port, Certificate: string(text), Secrets: s.secrets}); err != nil {
		return err
	}
	go func() {
		_, _ = io.Copy(io.Discard, in)
		stop()
	}()
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS12, SessionTicketsDisabled: true}
	for {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		sending.Go(func() {
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			s.send(tls.Server(conn, config))
		})
	}
}

func listen(address string) (net.Listener, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if listener, err := net.Listen("tcp", address); err == nil {
		return listener, nil
	}
	return net.Listen("tcp", net.JoinHostPort(host, "0"))
}

// newCertificate returns a certificate that is valid whatever the clocks of the hosts say. Its key is only in memory.
func newCertificate() (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{DNSNames: []string{serverName}, NotBefore: time.Unix(0, 0), NotAfter: time.Now().AddDate(100, 0, 0)}
	template.Subject.CommonName = serverName
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

type server struct {
	files, secrets []string
	idle           *time.Timer
}

// send reports no error: the receiver finds a wrong checksum.
func (s server) send(conn net.Conn) {
	defer conn.Close() //nolint:errcheck // as above
	shown := make([]byte, len(s.secrets[0]))
	_ = conn.SetReadDeadline(time.Now().Add(secretLimit))
	_, err := io.ReadFull(conn, shown)
	at := slices.IndexFunc(s.secrets, func(secret string) bool { return subtle.ConstantTimeCompare([]byte(secret), shown) == 1 })
	if err != nil || at < 0 {
		return
	}
	file, err := os.Open(s.files[at])
	if err != nil {
		return
	}
	defer file.Close()
	for err == nil {
		s.idle.Reset(idleLimit)
		_, err = io.CopyN(conn, file, 1<<20)
	}
}
