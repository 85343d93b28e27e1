package tunnel

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"muster/provision"
)

func TestClientReachesOnlyMembers(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	if !Needed(t.Context(), []string{server.URL}, &tls.Config{}) {
		t.Error("a server of another CA is taken for a member")
	}
	dial := func(context.Context) (net.Conn, error) { return net.Dial("tcp", server.Listener.Addr().String()) }
	urls, environment, err := new(Local).Open(t.Context(), provision.MemberDialers{"member.invalid:2379": dial})
	if err != nil {
		t.Fatal(err)
	}
	transport := server.Client().Transport.(*http.Transport)
	transport.TLSClientConfig.ServerName = "127.0.0.1"
	transport.Proxy = func(r *http.Request) (*url.URL, error) {
		if r.URL.Hostname() == "127.0.0.1" {
			return nil, nil
		}
		return url.Parse(strings.TrimPrefix(environment[0], "HTTPS_PROXY="))
	}
	for i, target := range append(urls, "https://member.invalid:2379", "https://other.invalid:2379") {
		response, err := server.Client().Get(target)
		if err == nil {
			response.Body.Close()
		}
		if (err == nil) != (i < 2) {
			t.Errorf("%s: %v", target, err)
		}
	}
}
