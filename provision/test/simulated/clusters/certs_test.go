package clusters

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/kvserver/test/support/writer"
	"muster/pki"
	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
	"muster/provision/simulated"
)

// pkiClients write over a connection that stays and over one made for each write, as an
// operator's clients would that read the PKI directory. No handshake may fail.
type pkiClients struct {
	t             *testing.T
	cluster       *inventory.Cluster
	steady, fresh *writer.Writer
}

func (l *lab) startPKIClients() *pkiClients {
	l.t.Helper()
	const timeout = 10 * time.Second
	w := &pkiClients{t: l.t, cluster: l.cluster}
	w.steady = w.start(writer.Reconnecting(timeout, w.connect))
	w.fresh = w.start(func(ctx context.Context, name, value string) error {
		ctx, disconnect := context.WithCancel(ctx)
		defer disconnect()
		return writer.Reconnecting(timeout, w.connect)(ctx, name, value)
	})
	w.await(1)
	return w
}

// config trusts and shows what the directory holds at each handshake.
func (w *pkiClients) config() *tls.Config {
	dir := w.cluster.PKI.Dir
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			ca, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
			if err != nil {
				return err
			}
			roots := x509.NewCertPool()
			roots.AppendCertsFromPEM(ca)
			_, err = state.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, DNSName: "127.0.0.1"})
			return err
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			for range 100 { // the two files may be from before and after a change
				pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "apiserver-etcd-client.crt"), filepath.Join(dir, "apiserver-etcd-client.key"))
				if err == nil {
					return &pair, nil
				}
				<-time.After(5 * time.Millisecond)
			}
			return nil, errors.New("the client's certificate and key never belonged together")
		},
	}
}

func (w *pkiClients) connect() (*clientv3.Client, error) {
	var endpoints []string
	for _, h := range w.cluster.Hosts {
		endpoints = append(endpoints, h.ClientURL())
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: w.config(), Logger: zap.NewNop(), DialTimeout: 10 * time.Second})
	if err != nil {
		w.t.Errorf("make a client: %v", err)
	}
	return client, err
}

func (w *pkiClients) start(put writer.Put) *writer.Writer {
	return writer.Start(w.t, writePause, func(ctx context.Context, name, value string) error {
		err := put(ctx, name, value)
		if text := fmt.Sprint(err); strings.Contains(text, "tls: ") || strings.Contains(text, "x509: ") {
			w.t.Errorf("a write has failed over certificates: %v", err)
		}
		return err
	})
}

// await waits until each of the two has written n more keys.
func (w *pkiClients) await(n int) {
	w.t.Helper()
	w.steady.Await(n)
	w.fresh.Await(n)
}

// stop demands every acknowledged write.
func (w *pkiClients) stop() {
	w.t.Helper()
	w.await(3)
	client, err := w.connect()
	if err != nil {
		w.t.FailNow()
	}
	defer client.Close()
	w.steady.MustBeIn(client)
	w.fresh.MustBeIn(client)
}

// processes are the members' processes, to see that none was restarted.
func (l *lab) processes() []string {
	l.t.Helper()
	var all []string
	for i := range l.hosts {
		all = append(all, l.sh(i, "systemctl show -p MainPID -p NRestarts musterd"))
	}
	return all
}

// served is the certificate that a port shows right now.
func (l *lab) served(url string) *x509.Certificate {
	l.t.Helper()
	dialer := &tls.Dialer{NetDialer: &net.Dialer{Timeout: 10 * time.Second}, Config: &tls.Config{InsecureSkipVerify: true}}
	conn, err := dialer.DialContext(l.context(), "tcp", strings.TrimPrefix(url, "https://"))
	if err != nil {
		l.t.Fatal(err)
	}
	defer conn.Close() //nolint:errcheck // nothing is lost
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
}

func (l *lab) rotate(until pki.Phase) *provision.CertificateReport {
	l.t.Helper()
	l.events.reset()
	report, err := provision.RotateCA(l.context(), l.cluster, l.opts, until)
	if err != nil {
		l.fatal(err)
	}
	return report
}

func (l *lab) mustChangeNothing() {
	l.t.Helper()
	if n := l.mustApply().Changes; n != 0 {
		l.t.Errorf("apply afterwards makes %d changes: %q", n, l.events.texts(engine.Changed))
	}
}

// Certificates are renewed and the CA is replaced while clients write, and no
// member is restarted for it.
func TestCertificatesForLife(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	processes := l.processes()
	w := l.startPKIClients()
	l.renewed()
	l.rotated(w)
	w.stop()
	if now := l.processes(); !slices.Equal(now, processes) {
		t.Errorf("members were restarted: %q, then %q", processes, now)
	}
	l.mustChangeNothing()
}

// rotated replaces the CA in its phases, with a stop after each.
func (l *lab) rotated(w *pkiClients) {
	t := l.t
	t.Helper()
	before, err := os.ReadFile(filepath.Join(l.cluster.PKI.Dir, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	for _, phase := range []pki.Phase{pki.Trusting, pki.Issuing, pki.Dropping} {
		if report := l.rotate(phase); report.Phase != phase || !report.Status.Healthy {
			t.Errorf("after %s: %+v", phase, report)
		}
		w.await(3)
		l.mustChangeNothing()
		if phase == pki.Issuing {
			l.dropsOneAtATime(string(before))
		}
	}
	if report := l.rotate(""); report.Phase != pki.Settled {
		t.Errorf("in the end: %+v", report)
	}
	after, err := os.ReadFile(filepath.Join(l.cluster.PKI.Dir, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	for i, h := range l.cluster.Hosts {
		for _, url := range []string{h.ClientURL(), h.PeerURL()} {
			if pool := poolOf(after); !signedBy(l.served(url), pool) {
				t.Errorf("%s serves a certificate of another CA", url)
			}
		}
		if got := l.sh(i, "cat /etc/muster/pki/ca.crt"); got != string(after) || strings.Contains(got, string(before)) {
			t.Errorf("%s trusts\n%s", h.Name, got)
		}
	}
}

// dropsOneAtATime holds the first member back. A member closes all connections that began with the old CA when it
// drops that CA, so the others must wait.
func (l *lab) dropsOneAtATime(oldCA string) {
	l.t.Helper()
	l.hosts[0].Inject(simulated.Faults{FailCommands: map[string]string{"mv": "Input/output error"}})
	defer l.hosts[0].Inject(simulated.Faults{})
	if _, err := provision.RotateCA(l.context(), l.cluster, l.opts, pki.Dropping); err == nil || !strings.Contains(err.Error(), "ca.crt") {
		l.t.Errorf("got %v, want that ca.crt cannot be written", err)
	}
	if !strings.Contains(l.sh(1, "cat /etc/muster/pki/ca.crt"), oldCA) {
		l.t.Error("the second member has dropped the old CA before the first")
	}
}

func poolOf(bundle []byte) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(bundle)
	return pool
}

func signedBy(cert *x509.Certificate, pool *x509.CertPool) bool {
	_, err := cert.Verify(x509.VerifyOptions{Roots: pool})
	return err == nil
}

// renewed makes leaves anew: they are served at once.
func (l *lab) renewed() {
	t := l.t
	t.Helper()
	serials := func() []string {
		var all []string
		for _, h := range l.cluster.Hosts {
			all = append(all, l.served(h.ClientURL()).SerialNumber.String(), l.served(h.PeerURL()).SerialNumber.String())
		}
		return all
	}
	renew := func(which provision.Renewal) int {
		t.Helper()
		l.events.reset()
		report, err := provision.RenewCertificates(l.context(), l.cluster, l.opts, which)
		if err != nil {
			l.fatal(err)
		}
		return report.Changes
	}
	before := serials()
	if n := renew(provision.Renewal{}); n != 0 || !slices.Equal(serials(), before) {
		t.Errorf("%d changes when nothing is due", n)
	}
	if n := renew(provision.Renewal{Within: 300 * 24 * time.Hour}); n != 0 {
		t.Errorf("%d changes when nothing expires within 300 days", n)
	}
	renew(provision.Renewal{All: true, Host: "controller-1"})
	one := serials()
	for i := range one {
		if (one[i] != before[i]) != (i/2 == 1) {
			t.Errorf("renewing controller-1: endpoint %d serves %s, before %s", i, one[i], before[i])
		}
	}
	renew(provision.Renewal{Within: 400 * 24 * time.Hour})
	for i, serial := range serials() {
		if serial == one[i] {
			t.Errorf("endpoint %d still serves %s", i, serial)
		}
	}
	l.mustChangeNothing()
}
