package oldetcd

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/kvserver/report"
	"muster/pki"
	"muster/provision/base/scratch"
	"muster/provision/etcdclient"
	"muster/provision/hint"
)

// The server of a rehearsal has every secret of the cluster, so it listens only on Unix sockets in a
// private directory.

const (
	poll = 50 * time.Millisecond
	// address is in the server's certificate. Connections go to a socket instead.
	address = "localhost:0"
)

// Rehearsal is a musterd that begins with a snapshot.
type Rehearsal struct {
	// Dir is a scratch directory for the data and the sockets.
	Dir               string
	Program, Snapshot string
	Quota             int64
	// Client is the only one that the server trusts. With authentication the certificate names the user.
	Client pki.Pair
	// RootPassword, unless it is empty, names the user instead.
	RootPassword string
}

// Run starts the server, calls use when it is ready, and ends it.
func (s Rehearsal) Run(ctx context.Context, use func(context.Context, *clientv3.Client) error) error {
	flags, config, err := s.certificates()
	if err != nil {
		return fmt.Errorf("create a certificate for the rehearsal: %w", err)
	}
	ctx, end := context.WithCancelCause(ctx)
	musterd := exec.CommandContext(ctx, s.Program, append(flags,
		"--data-dir=data", "--restore-snapshot="+s.Snapshot, fmt.Sprint("--quota-backend-bytes=", s.Quota), "--log-level=error",
		"--listen-client-urls=unixs://client:0", "--advertise-client-urls=https://"+address,
		"--listen-peer-urls=unix://peer:0", "--initial-advertise-peer-urls=unix://peer:0", "--initial-cluster=default=unix://peer:0",
		"--listen-metrics-urls=unix://http:0")...)
	var log bytes.Buffer
	musterd.Dir, musterd.Stderr = s.Dir, &log
	musterd.Env = []string{} // ETCD_* would set flags
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		err := scratch.Run(musterd)
		end(hint.Add(fmt.Errorf("musterd has ended on this workstation: %w", errors.Join(err, errors.New(strings.TrimSpace(log.String())))),
			"no host was changed; if the directory is the cause, set TMPDIR to one that allows programs and has room for the database three times"))
	}()
	defer func() {
		end(nil)
		<-ended
	}()
	if err = s.connect(ctx, config, use); ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (s Rehearsal) certificates() (flags []string, config *tls.Config, err error) {
	own, err := transport.SelfCert(zap.NewNop(), filepath.Join(s.Dir, "pki"), []string{address}, 1)
	if err != nil {
		return nil, nil, err
	}
	cert, err := os.ReadFile(own.CertFile)
	if err := errors.Join(err, os.WriteFile(filepath.Join(s.Dir, "ca.crt"), s.Client.Cert, 0o600)); err != nil {
		return nil, nil, err
	}
	if config, err = etcdclient.TLS(cert, s.Client); err == nil { // Go would withhold a certificate whose issuer the server does not name
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &config.Certificates[0], nil }
	}
	return []string{"--cert-file=" + own.CertFile, "--key-file=" + own.KeyFile, "--trusted-ca-file=ca.crt", "--client-cert-auth"}, config, err
}

// socketPathLimit is that of macOS, and a little below that of Linux.
const socketPathLimit = 103

func (s Rehearsal) connect(ctx context.Context, config *tls.Config, use func(context.Context, *clientv3.Client) error) error {
	if len(filepath.Join(s.Dir, "client:0")) > socketPathLimit {
		return hint.Add(fmt.Errorf("the path %s is too long for a socket", s.Dir), "set TMPDIR to a shorter one")
	}
	for s.get(ctx, "/readyz?exclude=data_corruption") == nil {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(poll):
		}
	}
	client, err := etcdclient.Connect(s.RootPassword, "https://"+address, config, s.dialer("client:0"))
	if err != nil {
		return err
	}
	defer client.Close() //nolint:errcheck // it only reads
	return use(ctx, client)
}

func (s Rehearsal) dialer(socket string) etcdclient.Dial {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(s.Dir, socket))
	}
}

// get returns nil unless the request succeeds.
func (s Rehearsal) get(ctx context.Context, path string) []byte {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return nil
	}
	response, err := (&http.Transport{DialContext: s.dialer("http:0"), DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return nil
	}
	return body
}

// Memory returns the resident bytes of the running server. macOS does not report them, and gets the
// bytes of the Go runtime.
func (s Rehearsal) Memory(ctx context.Context) (int64, error) {
	metrics := s.get(ctx, "/metrics")
	for _, name := range []string{"process_resident_memory_bytes", "go_memstats_sys_bytes"} {
		if series := report.Series(metrics, name); len(series) > 0 {
			return int64(series[0].Value), nil
		}
	}
	return 0, errors.New("musterd does not report its memory")
}
