package collector

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"muster/provision/base/section"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// The time limits, without the time on the link.
const (
	callTimeout   = 5 * time.Second
	listenTimeout = 2 * time.Second
	scriptTimeout = 20 * time.Second
)

// route is a way to the members: through a host, or with none directly from the workstation.
type route struct {
	host *remote.Host
	// byName follows the name of the host's own member to wherever it leads.
	byName bool
}

func through(h *Host) route { return route{host: h.Remote} }

// outward is through for the question which machine answers at a URL.
func outward(h *Host, at string) route {
	return route{host: h.Remote, byName: connpool.Through(h.Remote).IsLocal(path.Base(at))}
}

func (r route) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if r.host == nil {
		return (&net.Dialer{Timeout: listenTimeout}).DialContext(ctx, network, address)
	}
	if r.byName {
		return r.host.DialContext(ctx, network, address)
	}
	return connpool.Through(r.host).DialContext(ctx, network, address)
}

func (r route) call(ctx context.Context) (context.Context, context.CancelFunc) {
	if r.host == nil { // this link is not measured
		return within(ctx, 2*callTimeout)
	}
	return within(ctx, r.host.Limit(callTimeout))
}

// errNoConnection is wrapped when the route works, and the address neither accepts nor refuses a connection.
var errNoConnection = errors.New("no connection")

// listens returns nil if a process listens at a URL. Only a refusal proves its absence.
func (r route) listens(ctx context.Context, text string) error {
	u, err := url.Parse(text)
	if err != nil {
		return err
	}
	var conn net.Conn
	switch {
	case r.host == nil:
		conn, err = r.dial(ctx, "tcp", u.Host)
	case r.byName:
		conn, err = r.host.DialWithin(ctx, u.Host, listenTimeout)
	default:
		conn, err = connpool.Through(r.host).DialWithin(ctx, u.Host, listenTimeout)
	}
	if err == nil {
		release(conn)
	}
	return listening(ctx, text, err)
}

// reaches is listens for a client URL. It keeps the connection for the questions that follow.
func (r route) reaches(ctx context.Context, config *tls.Config, at string) error {
	if r.host == nil || r.byName || config == nil {
		return r.listens(ctx, at)
	}
	return listening(ctx, at, connpool.Through(r.host).Reach(ctx, at, config, listenTimeout))
}

// listening interprets the result of a connection to a URL.
func listening(ctx context.Context, text string, err error) error {
	switch {
	case err == nil:
		return nil
	case isRefusal(err):
		return absent("no process listens at %s", text)
	case errors.Is(err, remote.ErrConnectionLost) || errors.Is(err, remote.ErrNoForwarding) || ctx.Err() != nil:
		return err
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w to %s: timeout", errNoConnection, text)
	}
	return fmt.Errorf("%w to %s: %w", errNoConnection, text, err)
}

// isRefusal goes by the text, which is all that sshd tells of the cause.
func isRefusal(err error) bool {
	return strings.Contains(strings.ToLower(err.Error()), "connection refused")
}

// release closes a connection that has only read.
func release(conn io.Closer) { conn.Close() }

func (r route) client(at string, config *tls.Config) (_ *connpool.Client, done func(error), err error) {
	if r.host == nil || r.byName {
		return connpool.Direct(at, config, r.dial)
	}
	return connpool.Through(r.host).Client(at, config)
}

// ask calls a function with a client of the member at a URL, which must listen.
func ask[T any](
	ctx context.Context, r route, config *tls.Config, at string, do func(context.Context, *connpool.Client) (T, error),
) (answer T, err error) {
	ctx, cancel := r.call(ctx)
	defer cancel()
	client, done, err := r.client(at, config)
	if err != nil {
		return answer, err
	}
	defer func() { done(err) }()
	if answer, err = do(ctx, client); err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return answer, err
}

// rejects returns the error of a TLS connection if one side does not accept the certificate of the other.
// A gRPC client tries again until its deadline, and does not tell.
func (r route) rejects(ctx context.Context, config *tls.Config, at string) error {
	_, err := r.get(ctx, config, at+"/version")
	var alert *net.OpError
	if errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, &alert) && alert.Op == "remote error" {
		return fmt.Errorf("no TLS connection to the member is possible: %w", errors.Unwrap(err))
	}
	return nil
}

var errUnavailable = errors.New("503 Service Unavailable")

// get reads a URL. A route that the server does not have is absent, as in etcd and in earlier releases.
func (r route) get(ctx context.Context, config *tls.Config, address string) ([]byte, error) {
	ctx, cancel := r.call(ctx)
	defer cancel()
	client := &http.Client{Transport: &http.Transport{DialContext: r.dial, TLSClientConfig: config, DisableKeepAlives: true}}
	if r.host != nil && config == nil {
		client.Transport = connpool.Through(r.host).HTTP()
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return io.ReadAll(io.LimitReader(response.Body, 10<<20))
	case http.StatusNotFound:
		return nil, absent("%s returns %s", address, response.Status)
	case http.StatusServiceUnavailable:
		return nil, fmt.Errorf("%s returns %w", address, errUnavailable)
	}
	return nil, fmt.Errorf("%s returns %s", address, response.Status)
}

func decoded[T any](body []byte, err error) Reading[T] {
	var value T
	if err == nil {
		err = json.Unmarshal(body, &value)
	}
	return readingOf(value, err)
}

// run returns the output of a script that only reads.
func (h *Host) run(ctx context.Context, c remote.Command) (section.List, error) {
	ctx, cancel := within(ctx, h.Remote.Limit(scriptTimeout))
	defer cancel()
	return query.All(ctx, h.Remote, c)
}

// runParts is run for a script whose sections can fail one by one.
func (h *Host) runParts(ctx context.Context, c remote.Command) (section.List, error) {
	ctx, cancel := within(ctx, h.Remote.Limit(scriptTimeout))
	defer cancel()
	result, err := query.Run(ctx, h.Remote, c)
	return result.List, err
}
