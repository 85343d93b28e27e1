//go:build clients

package otherclients

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/tier"
	"muster/kvserver/test/support/wait"
)

// Traefik reads its routes from etcd with a password and follows changes with a watch.
func TestTraefik(t *testing.T) {
	if _, err := exec.LookPath(traefikProgram()); err != nil {
		tier.Missing(t, "%v; make test-clients installs Traefik with micromamba", err)
	}
	compare(t, func(t *testing.T, c *cluster) string {
		root := c.protect(t, "traefik")
		change := func(operations ...clientv3.Op) {
			t.Helper()
			_, err := root.Txn(t.Context()).Then(operations...).Commit()
			check(t, err)
		}
		key := func(name, value string) clientv3.Op { return clientv3.OpPut("traefik/http/"+name, value) }
		server := func(name string) clientv3.Op {
			return key("services/s/loadbalancer/servers/0/url", startBackend(t, name))
		}
		change(key("routers/r/rule", "Host(`a.test`)"), key("routers/r/service", "s"), server("first"))
		proxy := startTraefik(t, c)
		shown := []string{proxy.awaitChange(t, "404 page not found\n")}
		next := func() { shown = append(shown, proxy.awaitChange(t, shown[len(shown)-1])) }
		change(server("second"))
		next()
		change(key("routers/r/middlewares/0", "m"), key("middlewares/m/addprefix/prefix", "/prefix"))
		next()
		c.Members[0].Kill()
		c.await(t, c.Members[1])
		change(server("third"))
		next()
		c.Start(c.Members[0])
		c.await(t, c.Members[0])
		change(server("fourth"))
		next()
		change(clientv3.OpDelete("traefik/http/routers/r/", clientv3.WithPrefix()), key("routers/other/rule", "Host(`b.test`)"), key("routers/other/service", "noop@internal"))
		next()
		return strings.Join(append(shown, proxy.get(t, "traefik", "/api/http/routers/other@etcd")), "\n")
	})
}

func traefikProgram() string { return filepath.Join(installed(), "traefik/bin/traefik") }

// startBackend starts a server that answers with its name and the path.
func startBackend(t *testing.T, name string) string {
	t.Helper()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, name, r.URL.Path)
	}))
	t.Cleanup(backend.Close)
	return backend.URL
}

// traefik is the addresses of its entry points.
type traefik map[string]string

func startTraefik(t *testing.T, c *cluster) traefik {
	t.Helper()
	points := traefik{"web": loopback.Address(t), "traefik": loopback.Address(t)}
	processes.Start(t, filepath.Join(t.TempDir(), "traefik.log"), exec.Command(traefikProgram(),
		"--global.checknewversion=false", "--global.sendanonymoususage=false",
		"--entrypoints.web.address="+points["web"], "--entrypoints.traefik.address="+points["traefik"], "--api.insecure",
		"--providers.providersthrottleduration=100ms",
		"--providers.etcd.endpoints="+strings.Join(c.endpoints(), ","), "--providers.etcd.tls.ca="+c.tls.TrustedCAFile,
		"--providers.etcd.username=client", "--providers.etcd.password="+password))
	return points
}

// get returns the body of the answer, or an empty text without an answer.
func (p traefik) get(t *testing.T, point, path string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+p[point]+path, nil)
	check(t, err)
	request.Host = "a.test"
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check(t, err)
	return string(body)
}

// awaitChange returns the first answer that differs from before.
func (p traefik) awaitChange(t *testing.T, before string) (answer string) {
	t.Helper()
	wait.Eventually(t, fmt.Sprintf("the answer is no longer %q", before), func() bool {
		answer = p.get(t, "web", "/path")
		return answer != "" && answer != before
	})
	return answer
}
