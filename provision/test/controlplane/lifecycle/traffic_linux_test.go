package lifecycle

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"muster/kvserver/test/support/kubeapi"
	"muster/kvserver/test/support/writer"
	"muster/provision/test/support/testenv/realhost"
)

func apiClient(identity ...tls.Certificate) *http.Client {
	return kubeapi.Client(5*time.Second, identity...)
}

func succeeded(response *http.Response, err error) bool {
	if err != nil {
		return false
	}
	defer response.Body.Close()
	io.Copy(io.Discard, response.Body)
	return response.StatusCode < http.StatusMultipleChoices
}

// startBalancer passes each connection to the first kube-apiserver that is ready.
func startBalancer(t *testing.T, nodes []*realhost.Host) {
	listener, err := net.Listen("tcp", realhost.WorkstationAddress+":6443")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	client := apiClient()
	ready := func(n *realhost.Host) bool {
		return succeeded(client.Get("https://" + n.Address + ":" + apiPort + "/readyz")) //nolint:bodyclose // succeeded closes it
	}
	pass := func(front net.Conn) {
		defer front.Close()
		back, err := net.Dial("tcp", nodes[max(0, slices.IndexFunc(nodes, ready))].Address+":"+apiPort)
		if err != nil {
			return
		}
		go func() {
			io.Copy(back, front)
			back.Close()
		}()
		io.Copy(front, back)
	}
	go func() {
		for front, err := listener.Accept(); err == nil; front, err = listener.Accept() {
			go pass(front)
		}
	}()
}

// outageLimit is the number of rounds in a row in which no node may accept a write. An election
// can cost a few.
const outageLimit = 10

// startWriter creates a ConfigMap every second, through the first node that accepts it.
func (c *cluster) startWriter() {
	both := []byte(c.nodes[0].Must(`sed -n 's/.*client-.*-data: //p' /etc/kubernetes/admin.conf | base64 -d`))
	admin, err := tls.X509KeyPair(both, both)
	if err != nil {
		c.t.Fatal(err)
	}
	c.api = apiClient(admin)
	c.writer = writer.Start(c.t, time.Second, writer.ConfigMaps.Through(c.servers(c.nodes)...))
}

// available runs a step during which the API must keep accepting writes.
func (c *cluster) available(name string, step func()) {
	c.t.Helper()
	before := len(c.writer.Acknowledged())
	c.writer.TakeOutage()
	step()
	written, outage := len(c.writer.Acknowledged())-before, c.writer.TakeOutage().Failures
	c.t.Logf("step %q: %d objects written, at most %d rounds in a row refused by all nodes", name, written, outage)
	if written == 0 || outage > outageLimit {
		c.t.Errorf("the API was unavailable in step %q", name)
	}
}
