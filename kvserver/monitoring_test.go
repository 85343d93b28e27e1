package kvserver

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/report"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/testclient"
	"muster/kvserver/tlsfiles"
	"muster/pki"
)

// monitoredFiles returns the certificates of a member, and the configuration of Prometheus.
func monitoredFiles(t *testing.T) (tlsfiles.Files, *tls.Config) {
	t.Helper()
	dir := t.TempDir()
	spec := pki.Spec{Algorithm: pki.ECDSAP256, CALifetime: 24 * time.Hour, LeafLifetime: time.Hour, Hosts: []pki.Host{{Name: "m0", SANs: []string{loopback.Host()}}}}
	if err := os.Chmod(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	bundle, _, err := pki.Open(dir, pki.Keys{}).Ensure(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}
	pair, _, err := pki.Open(dir, pki.Keys{}).Monitoring(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	client := &tls.Config{
		MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool(),
		// Prometheus presents its certificate, whichever issuers the server asks for.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificate, nil },
	}
	client.RootCAs.AppendCertsFromPEM(bundle.CA)
	server := filepath.Join(dir, "hosts", "m0", "server")
	return tlsfiles.Files{Cert: server + ".crt", Key: server + ".key", CA: filepath.Join(dir, "ca.crt"), RequireClientCert: true}, client
}

func TestMonitoringCertificate(t *testing.T) {
	t.Parallel()
	for _, front := range []string{"own", "grpc"} {
		t.Run(front, func(t *testing.T) {
			t.Parallel()
			files, prometheus := monitoredFiles(t)
			config, peer := single(t), loopback.Address(t)
			config.ClientFront, config.EnableV2, config.ClientTLS, config.PeerTLS = front, true, files, files
			config.ListenClientURLs = []string{"https://127.0.0.1:0"}
			config.ListenPeerURLs, config.InitialAdvertisePeerURLs = []string{"https://" + peer}, []string{"https://" + peer}
			server := running(t, config)

			for _, http2 := range []bool{false, true} {
				transport := &http.Transport{TLSClientConfig: prometheus.Clone(), ForceAttemptHTTP2: http2}
				checkMonitoredPaths(t, &http.Client{Transport: transport, Timeout: 20 * time.Second}, "https://"+server.clients[0].Addr().String())
				transport.CloseIdleConnections()
			}
			client := testclient.ConnectTLS(t, addressOf(server), prometheus)
			_, err := pb.NewKVClient(client.Conn).Range(client.Ctx(), &pb.RangeRequest{Key: []byte("k")})
			if status.Code(err) != codes.PermissionDenied {
				t.Errorf("a read by gRPC: %v", err)
			}

			// With TLS 1.2 the client learns of a refusal during the handshake.
			prometheus.MaxVersion, prometheus.NextProtos = tls.VersionTLS12, peerport.Protocols()
			conn, err := tls.Dial("tcp", peer, prometheus)
			if err == nil {
				_ = conn.Close()
			}
			if err == nil || !strings.Contains(err.Error(), "remote error") {
				t.Errorf("a handshake with the peer port: %v", err)
			}
		})
	}
}

func checkMonitoredPaths(t *testing.T, client *http.Client, base string) {
	t.Helper()
	for _, c := range []struct {
		method, path string
		status       int
		text         string
	}{
		{http.MethodGet, "/metrics", http.StatusOK, "\nmuster_disk_free_bytes "},
		{http.MethodGet, "/health", http.StatusOK, "true"},
		{http.MethodGet, "/livez", http.StatusOK, "ok"},
		{http.MethodGet, "/readyz/linearizable_read", http.StatusOK, "ok"},
		{http.MethodPost, "/v3/kv/range", http.StatusForbidden, "metrics and health only"},
		{http.MethodGet, "/v2/keys/", http.StatusForbidden, ""},
		{http.MethodGet, "/metrics/../v2/keys/", http.StatusForbidden, ""},
		{http.MethodGet, "/debug/vars", http.StatusForbidden, ""},
	} {
		request, err := http.NewRequestWithContext(t.Context(), c.method, base+c.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		if err != nil || response.StatusCode != c.status || !strings.Contains(string(body), c.text) {
			t.Errorf("%s %s: %s, %v: %.200s", response.Proto, c.path, response.Status, err, body)
		}
	}
}

func TestMemberReportsTheCertificateOfAClient(t *testing.T) {
	t.Parallel()
	files, prometheus := monitoredFiles(t)
	config := single(t)
	config.ClientTLS, config.ListenClientURLs = files, []string{"https://127.0.0.1:0"}
	server := running(t, config)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: prometheus}, Timeout: 20 * time.Second}
	defer client.CloseIdleConnections()
	response, err := client.Get("https://" + server.clients[0].Addr().String() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	presented, _ := prometheus.GetClientCertificate(nil)
	end := presented.Leaf.NotAfter
	series := report.Series(body, "muster_client_certificate_expiry_timestamp_seconds")
	if len(series) != 1 || series[0].Metric["client"] != pki.MonitoringUser || int64(series[0].Value) != end.Unix() {
		t.Errorf("the certificate ends at %d, and the metric is %v", end.Unix(), series)
	}
	if got := server.condition().Clients; len(got) != 1 || !got[0].End.Equal(end) || got[0].Address != report.OwnMachine {
		t.Errorf("the condition has %v", got)
	}
}

func TestMemberReportsAnExpiredCertificateOfItsCA(t *testing.T) {
	t.Parallel()
	files, client := monitoredFiles(t)
	others, _ := monitoredFiles(t)
	config := single(t)
	config.ClientTLS, config.ListenClientURLs = files, []string{"https://127.0.0.1:0"}
	server := running(t, config)
	for _, c := range []struct{ name, ca string }{{"stranger", others.CA}, {"plugin", files.CA}} {
		ca, err := tls.LoadX509KeyPair(c.ca, strings.TrimSuffix(c.ca, "crt")+"key")
		if err != nil {
			t.Fatal(err)
		}
		expired := &x509.Certificate{Subject: pkix.Name{CommonName: c.name}, NotAfter: time.Now().Add(-time.Hour)}
		der, err := x509.CreateCertificate(rand.Reader, expired, ca.Leaf, ca.Leaf.PublicKey, ca.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: ca.PrivateKey}, nil
		}
		conn, err := tls.Dial("tcp", server.clients[0].Addr().String(), client)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, conn.NetConn()) // the member closes the connection after it has noted the refusal
		conn.Close()
	}
	if got := server.condition().Clients; len(got) != 1 || got[0].Name != "plugin" || !got[0].Refused {
		t.Errorf("the condition has %v", got)
	}
}
