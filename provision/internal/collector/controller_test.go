package collector

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAControllerBelongsToItsAPIServer(t *testing.T) {
	listener := httptest.NewTLSServer(nil)
	listener.Close()
	cert := listener.Certificate()
	here, there := &place{name: "a", addresses: []string{"a", "192.0.2.1"}}, &place{name: "b", addresses: []string{"b", "192.0.2.2"}}
	server := func(at *place, flags string) Component {
		return Component{Name: APIServer, PID: "1", place: at, args: strings.Fields(flags)}
	}
	servers := []Component{server(here, "--advertise-address=192.0.2.11"), server(there, "--secure-port=8443"), server(here, "--secure-port=443 --bind-address=192.0.2.1")}
	servers[1].Serving.Text = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
	here.foreign = []Component{server(here, "--secure-port=7443"), server(here, "--secure-port=443 --bind-address=127.0.0.1")}
	for _, c := range []struct {
		target string
		shows  *x509.Certificate
		want   string
	}{
		{"127.0.0.1:6443", nil, "own"},
		{"localhost:6443", nil, "own"},
		{"192.0.2.11:6443", nil, "own"},
		{"192.0.2.2:8443", nil, "own"},
		{"192.0.2.1:443", nil, "own"},
		{"127.0.0.1:443", nil, "foreign"},
		{"127.0.0.1:7443", cert, "foreign"},
		{"127.0.0.1:8443", nil, "unknown"},
		{"balancer:6443", cert, "own"},
		{"balancer:6443", &x509.Certificate{Raw: []byte("another")}, "unknown"},
	} {
		own, err := Component{place: here}.uses(c.target, servers, func() (*x509.Certificate, error) {
			if c.shows == nil {
				return nil, errors.New("refused")
			}
			return c.shows, nil
		})
		got := map[bool]string{true: "own", false: "foreign"}[own]
		if err != nil {
			got = "unknown"
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.target, got, c.want)
		}
	}
}

func TestServerOfAKubeconfig(t *testing.T) {
	const config = `current-context: second
contexts: [{name: first, context: {cluster: a}}, {name: second, context: {cluster: b}}]
clusters: [{name: a, cluster: {server: "https://a"}}, {name: b, cluster: {server: "https://b"}}]`
	if got := serverIn(config); got != "https://b" {
		t.Errorf("got %q", got)
	}
}
