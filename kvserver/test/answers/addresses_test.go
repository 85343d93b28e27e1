package answers

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"muster/kvserver"
	"muster/kvserver/sockets"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/testclient"
	"muster/kvserver/test/support/wait"
)

// reach sends a gRPC and an HTTP request to a client URL.
func reach(t *testing.T, raw string, clientTLS *tls.Config) error {
	t.Helper()
	network, address := sockets.Split(sockets.Address(raw))
	dial := func(ctx context.Context) (net.Conn, error) { return (&net.Dialer{}).DialContext(ctx, network, address) }
	secure, scheme := insecure.NewCredentials(), "http"
	if sockets.Secure(raw) {
		secure, scheme = credentials.NewTLS(clientTLS), "https"
	}
	conn, err := grpc.NewClient("passthrough:///127.0.0.1", grpc.WithTransportCredentials(secure),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx) }))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if _, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k")}); err != nil {
		return fmt.Errorf("gRPC: %w", err)
	}
	web := &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{
		TLSClientConfig: clientTLS, DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
	}}
	response, err := web.Get(scheme + "://127.0.0.1/version")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(body), "etcdserver") {
		return fmt.Errorf("/version is %s (%w)", body, err)
	}
	return nil
}

// Clients can use Unix sockets, and http and https at the same address, as in etcd.
func TestClientAddresses(t *testing.T) {
	t.Parallel()
	files, clientTLS, _ := testclient.Certificates(t)
	var urls [2][]string
	bothSidesWith(t, func(etcd *embed.Config, ours *kvserver.Config) {
		for i := range urls {
			dir, shared := t.TempDir(), loopback.Address(t)
			urls[i] = []string{"http://" + shared, "https://" + shared, "unix://" + dir + "/plain", "unixs://" + dir + "/secure"}
		}
		for _, raw := range urls[0] {
			u, err := url.Parse(raw)
			if err != nil {
				t.Fatal(err)
			}
			etcd.ListenClientUrls = append(etcd.ListenClientUrls, *u)
		}
		etcd.ClientTLSInfo = transport.TLSInfo{CertFile: files.Cert, KeyFile: files.Key, TrustedCAFile: files.CA, ClientCertAuth: true}
		ours.ListenClientURLs = append(ours.ListenClientURLs, urls[1]...)
		ours.ClientTLS = files
	})
	for i, server := range []string{"etcd", "musterd"} {
		for _, raw := range urls[i] {
			if err := reach(t, raw, clientTLS); err != nil {
				t.Errorf("%s at %s: %v", server, raw, err)
			}
		}
	}
}

// Members can use Unix sockets among themselves, and a socket that a process left
// behind is replaced.
func TestPeersOnUnixSockets(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var configs []kvserver.Config
	var cluster []string
	for i := range 3 {
		config := single(t)
		config.Name = fmt.Sprintf("m%d", i)
		config.ListenPeerURLs = []string{"unix://" + filepath.Join(dir, config.Name)}
		config.InitialAdvertisePeerURLs = config.ListenPeerURLs
		cluster = append(cluster, config.Name+"="+config.ListenPeerURLs[0])
		configs = append(configs, config)
	}
	left, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "m0"), Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	left.SetUnlinkOnClose(false)
	if err := left.Close(); err != nil {
		t.Fatal(err)
	}
	var servers []*kvserver.Server
	for _, config := range configs {
		config.InitialCluster = strings.Join(cluster, ",")
		server, err := kvserver.Start(config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = server.Close() })
		servers = append(servers, server)
	}
	for _, server := range servers {
		wait.Eventually(t, "the member answers", func() bool { return reach(t, "http://"+server.ClientAddrs()[0].String(), nil) == nil })
	}
}
