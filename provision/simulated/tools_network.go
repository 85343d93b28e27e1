package simulated

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"io"
	"net"
	"net/netip"
)

// dialer connects from the address of the host, as a real one does. Linux would choose 127.0.0.1 for
// every loopback address.
func (h *Host) dialer(to string) *net.Dialer {
	if ip := net.ParseIP(to).To4(); ip == nil || ip.Equal(net.IPv4(127, 0, 0, 1)) {
		return &net.Dialer{}
	}
	return &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(h.address)}}
}

// opensslTool is openssl s_client -quiet -verify_return_error, for loopback addresses.
func opensslTool(c *call) error {
	if len(c.args) == 0 || c.args[0] != "s_client" {
		return c.fail(1, "simulated host: only s_client is supported")
	}
	f := flag.NewFlagSet(c.name, flag.ContinueOnError)
	f.SetOutput(c.err)
	for _, name := range []string{"quiet", "verify_quiet", "verify_return_error"} {
		f.Bool(name, false, "")
	}
	name, caFile, address := f.String("verify_hostname", "", ""), f.String("CAfile", "", ""), f.String("connect", "", "")
	if err := f.Parse(c.args[1:]); err != nil {
		return err
	}
	to, err := netip.ParseAddrPort(*address)
	if err != nil || !to.Addr().IsLoopback() {
		return c.fail(1, "simulated host: only loopback addresses can be reached")
	}
	ca, err := c.readFile(*caFile)
	if err != nil {
		return err
	}
	dialer := tls.Dialer{NetDialer: c.host.dialer(to.Addr().String()), Config: &tls.Config{ServerName: *name, RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}}
	dialer.Config.RootCAs.AppendCertsFromPEM(ca)
	conn, err := dialer.DialContext(c.ctx, "tcp", *address)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // nothing is lost
	defer context.AfterFunc(c.ctx, func() { _ = conn.Close() })()
	if _, err = io.Copy(conn, c.in); err == nil {
		_, err = io.Copy(struct{ io.Writer }{c.out}, conn)
	}
	return err
}
