// Package tunnel lets a client program on the workstation reach members through SSH. TLS stays
// between the client and the member, so a local port is of no use without a certificate.
package tunnel

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"muster/provision"
)

// directPatience is how long a direct connection may take.
const directPatience = 2 * time.Second

const anyPort = "127.0.0.1:0"

// Needed reports whether no member answers a direct connection. It takes a handshake to know: a
// private address may be that of another machine here.
func Needed(ctx context.Context, urls []string, config *tls.Config) bool {
	ctx, cancel := context.WithTimeout(ctx, directPatience)
	defer cancel()
	answered := make(chan bool, len(urls))
	for _, url := range urls {
		go func() {
			conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", strings.TrimPrefix(url, "https://"))
			if answered <- err == nil; err == nil {
				_ = conn.Close()
			}
		}()
	}
	for range urls {
		if <-answered {
			return false
		}
	}
	return true
}

// Direct returns the environment variables with which a client passes by the user's proxy for some URLs.
func Direct(urls []string) []string {
	list := strings.ReplaceAll(strings.Join(urls, ","), "https://", "") + "," + cmp.Or(os.Getenv("NO_PROXY"), os.Getenv("no_proxy"))
	return []string{"NO_PROXY=" + list, "no_proxy=" + list}
}

// Local is the end of the tunnels on the workstation.
type Local struct {
	// ByName is for certificates without 127.0.0.1. A member then gets a Unix socket that is named after its
	// address: etcd's client expects that name in the certificate.
	ByName bool
	dir    string
}

// Close removes the sockets.
func (l *Local) Close() { _ = os.RemoveAll(l.dir) }

// Open returns the endpoints and the environment variables for a client, which work until the
// context ends. Each member gets a local port: through a proxy, gRPC expects the name of the first
// endpoint from all of them. The proxy serves commands that call one member at its own address.
func (l *Local) Open(ctx context.Context, members provision.MemberDialers) (urls, environment []string, err error) {
	proxy, err := listen(ctx, "tcp", anyPort, func(client net.Conn) (net.Conn, error) { return connect(ctx, client, members) })
	if err != nil {
		return nil, nil, err
	}
	environment = []string{"HTTPS_PROXY=http://" + proxy, "https_proxy=http://" + proxy, "NO_PROXY=", "no_proxy="}
	addresses := slices.Sorted(maps.Keys(members))
	if l.ByName {
		l.dir, err = os.MkdirTemp("/tmp", "muster") // TMPDIR can be too long for a socket
		if err != nil {
			return nil, nil, fmt.Errorf("create the sockets for the client: %w", err)
		}
		environment = append(environment, "MUSTERCTL_V2_ENDPOINTS=https://"+strings.Join(addresses, ",https://"))
	}
	for _, address := range addresses {
		scheme, network, at := "https://", "tcp", anyPort
		if l.ByName {
			scheme, network, at = "unixs://", "unix", filepath.Join(l.dir, address)
		}
		local, err := listen(ctx, network, at, func(net.Conn) (net.Conn, error) { return members[address](ctx) })
		if err != nil {
			return nil, nil, err
		}
		urls = append(urls, scheme+local)
	}
	return urls, environment, nil
}

// connect answers a CONNECT request, after which a client waits.
func connect(ctx context.Context, client net.Conn, members provision.MemberDialers) (net.Conn, error) {
	request, err := http.ReadRequest(bufio.NewReader(io.LimitReader(client, http.DefaultMaxHeaderBytes)))
	if err != nil {
		return nil, err
	}
	var member net.Conn
	err = fmt.Errorf("%s is no member that muster reaches through SSH", request.Host)
	if dial := members[request.Host]; dial != nil {
		member, err = dial(ctx)
	}
	if err != nil {
		fmt.Fprintf(client, "HTTP/1.1 502 Bad Gateway\r\n\r\n%v", err)
		return nil, err
	}
	fmt.Fprint(client, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
	return member, nil
}

// listen joins each connection to a new local port with the one that open returns.
func listen(ctx context.Context, network, at string, open func(client net.Conn) (net.Conn, error)) (address string, err error) {
	listener, err := net.Listen(network, at)
	if err != nil {
		return "", fmt.Errorf("open a local port for the client: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go func() {
				member, err := open(client)
				if err != nil {
					_ = client.Close()
					return
				}
				go relay(member, client)
				relay(client, member)
			}()
		}
	}()
	return listener.Addr().String(), nil
}

func relay(to, from net.Conn) {
	_, _ = io.Copy(to, from) // the client reports a broken connection
	_ = to.Close()
}
