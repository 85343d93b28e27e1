package answers

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"muster/kvserver"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/testclient"
)

// bothSidesWithTLS starts servers that also accept TLS, at https instead of http.
func bothSidesWithTLS(t *testing.T) (etcd, ours side, client *tls.Config) {
	t.Helper()
	files, client, _ := testclient.Certificates(t)
	client.ServerName = "127.0.0.1"
	etcd, ours = bothSidesWith(t, func(etcd *embed.Config, ours *kvserver.Config) {
		secure := etcd.ListenClientUrls[0]
		secure.Scheme = "https"
		etcd.ListenClientUrls = append(etcd.ListenClientUrls, secure)
		etcd.ClientTLSInfo = transport.TLSInfo{CertFile: files.Cert, KeyFile: files.Key, TrustedCAFile: files.CA, ClientCertAuth: true}
		address := loopback.Address(t)
		ours.ListenClientURLs, ours.ClientTLS = []string{"http://" + address, "https://" + address}, files
	})
	return etcd, ours, client
}

func (s side) secure() string { return strings.Replace(s.url, "http:", "https:", 1) }

// The JSON gateway answers through HTTP proxies as etcd's does, and the events of a watch
// arrive at once.
func TestGatewayThroughProxiesIsEtcds(t *testing.T) {
	t.Parallel()
	etcd, ours, clientTLS := bothSidesWithTLS(t)
	forward := httptest.NewServer(http.HandlerFunc(forwardProxy))
	t.Cleanup(forward.Close)
	through := http.ProxyURL(parsed(t, forward.URL))
	for name, way := range map[string]struct {
		proxy   func(*http.Request) (*url.URL, error)
		address func(s side) string
	}{
		"forward proxy": {through, func(s side) string { return s.url }},
		"CONNECT":       {through, side.secure},
		"reverse proxy": {nil, func(s side) string {
			reverse := httptest.NewServer(fullDuplex(httputil.NewSingleHostReverseProxy(parsed(t, s.url))))
			t.Cleanup(reverse.Close)
			return reverse.URL
		}},
	} {
		t.Run(name, func(t *testing.T) {
			// With its own TLS configuration this client speaks HTTP/1.1.
			client := &http.Client{Transport: &http.Transport{Proxy: way.proxy, TLSClientConfig: clientTLS}, Timeout: 20 * time.Second}
			t.Cleanup(client.CloseIdleConnections)
			if diff := cmp.Diff(proxied(t, client, way.address(etcd)), proxied(t, client, way.address(ours))); diff != "" {
				t.Errorf("the answers differ (-etcd +ours):\n%s", diff)
			}
		})
	}
}

// A proxy sends the gRPC and the JSON of its clients on the same HTTP/2 connections.
func TestOneProxyForEverythingIsEtcds(t *testing.T) {
	t.Parallel()
	etcd, ours, clientTLS := bothSidesWithTLS(t)
	through := func(s side) []string {
		proxy := httptest.NewUnstartedServer(&httputil.ReverseProxy{
			Rewrite: func(r *httputil.ProxyRequest) {
				r.SetURL(parsed(t, s.secure()))
				r.SetXForwarded()
			},
			Transport: &http.Transport{TLSClientConfig: clientTLS, ForceAttemptHTTP2: true},
			ErrorLog:  slog.NewLogLogger(slog.DiscardHandler, slog.LevelError), // ends of streams
		})
		proxy.EnableHTTP2 = true
		proxy.StartTLS()
		t.Cleanup(proxy.Close)
		web := proxy.Client()
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{proxy.URL}, TLS: web.Transport.(*http.Transport).TLSClientConfig, Logger: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		answers := mixed(t, client)
		inJSON := post("/v3/kv/range", `{"key":"`+b64("k")+`"}`).answerTo(t, web, proxy.URL)
		return append(answers, passedOn.ReplaceAllString(masked(inJSON), ""))
	}
	if diff := cmp.Diff(through(etcd), through(ours)); diff != "" {
		t.Errorf("the answers differ (-etcd +ours):\n%s", diff)
	}
}

// mixed returns the answers to requests of each kind: single ones, and streams of either
// or both sides.
func mixed(t *testing.T, client *clientv3.Client) (answers []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	add := func(answer any, err error) {
		answers = append(answers, fmt.Sprint(answer, err))
	}
	watched := client.Watch(ctx, "k", clientv3.WithCreatedNotify())
	<-watched
	put, err := client.Put(ctx, "k", strings.Repeat("v", 1<<20))
	if err != nil {
		t.Fatal(err)
	}
	add(put.Header.Revision, nil)
	event := <-watched
	add(len(event.Events), event.Err())
	got, err := client.Get(ctx, "k")
	if err != nil {
		t.Fatal(err)
	}
	add(len(got.Kvs[0].Value), nil)
	_, err = client.Get(ctx, "k", clientv3.WithRev(1000))
	add("a revision to come:", err)
	session, err := concurrency.NewSession(client) // keeps a lease alive
	if err != nil {
		t.Fatal(err)
	}
	lock := concurrency.NewMutex(session, "lock")
	add("lock:", lock.Lock(ctx))
	add("unlock:", lock.Unlock(ctx))
	add("end of the session:", session.Close())
	snapshot, err := client.Snapshot(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer snapshot.Close()
	size, err := io.Copy(io.Discard, snapshot)
	add(size > 1<<20, err)
	_, err = client.Put(ctx, "k", "1")
	add("put:", err)
	return answers
}

// passedOn are the headers of gRPC that etcd's gateway passes on. With TLS it has more of them:
// its gateway then reaches the gRPC server through net/http.
var passedOn = regexp.MustCompile(`Grpc-Metadata-.*\n`)

// proxied returns the answers to requests, and an event of a watch that began before it.
func proxied(t *testing.T, client *http.Client, base string) (answers []string) {
	t.Helper()
	key := b64("k")
	put := post("/v3/kv/put", `{"key":"`+key+`","value":"`+b64("1")+`","prev_kv":true}`)
	for _, e := range []exchange{
		{method: http.MethodGet, path: "/version"},
		put,
		post("/v3/kv/range", `{"key":"`+key+`"}`),
		post("/v3/kv/range", `{"key":`),
		post("/v3/kv/txn", `{"success":[{"request_delete_range":{"key":"`+key+`"}}]}`),
		post("/v3/lease/grant", `{"ID":"7","TTL":"600"}`),
		post("/v3/lease/keepalive", `{"ID":"7"}`),
		post("/v3/lease/revoke", `{"ID":"7"}`),
	} {
		answers = append(answers, passedOn.ReplaceAllString(masked(e.answerTo(t, client, base)), ""))
	}
	response, err := client.Post(base+"/v3/watch", "application/json", strings.NewReader(`{"create_request":{"key":"`+key+`"}}`))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	stream := bufio.NewReader(response.Body)
	for range 2 {
		line, err := stream.ReadString('\n')
		if err != nil {
			t.Fatalf("after %q: %v", answers, err)
		}
		answers = append(answers, masked(line))
		put.answerTo(t, client, base)
	}
	return answers
}

// forwardProxy passes on requests with a whole URL, and connects for CONNECT.
func forwardProxy(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodConnect {
		fullDuplex(&httputil.ReverseProxy{Rewrite: func(*httputil.ProxyRequest) {}}).ServeHTTP(w, r)
		return
	}
	server, err := net.Dial("tcp", r.Host)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer server.Close()
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer client.Close()
	if _, err := io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n"); err != nil {
		return
	}
	ended := make(chan error, 2)
	go func() { _, err := io.Copy(server, client); ended <- err }()
	go func() { _, err := io.Copy(client, server); ended <- err }()
	<-ended
}

// fullDuplex lets a Go proxy read a request while it answers. Otherwise the first bytes of the
// answer close the body of the request, and the proxy sometimes ends the connection to its
// server because it has not read the end of that body yet.
func fullDuplex(proxy http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := http.NewResponseController(w).EnableFullDuplex(); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		proxy.ServeHTTP(w, r)
	})
}

func parsed(t *testing.T, raw string) *url.URL {
	t.Helper()
	u, err := url.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	return u
}
