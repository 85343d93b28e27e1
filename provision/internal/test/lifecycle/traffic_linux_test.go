package lifecycle

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/provision/internal/test/testenv/realhost"
)

// apiClient does not verify the servers: the network has only the nodes of the test.
func apiClient(identity ...tls.Certificate) *http.Client {
	config := &tls.Config{InsecureSkipVerify: true, Certificates: identity}
	return &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: config}}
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
		return succeeded(client.Get("https://" + n.Address + ":6443/readyz")) //nolint:bodyclose // succeeded closes it
	}
	pass := func(front net.Conn) {
		defer front.Close()
		back, err := net.Dial("tcp", nodes[max(0, slices.IndexFunc(nodes, ready))].Address+":6443")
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

// writer creates a ConfigMap every second, through the first node that accepts it.
type writer struct {
	mu              sync.Mutex
	names           []string
	failed, longest int // rounds in a row
}

func (c *cluster) startWriter() {
	both := []byte(c.nodes[0].Must(`sed -n 's/.*client-.*-data: //p' /etc/kubernetes/admin.conf | base64 -d`))
	admin, err := tls.X509KeyPair(both, both)
	if err != nil {
		c.t.Fatal(err)
	}
	c.writer, c.api = &writer{}, apiClient(admin)
	nodes := c.nodes
	go func() {
		for round := 0; c.t.Context().Err() == nil; round++ {
			c.writer.write(c.api, nodes, round)
			<-time.After(time.Second)
		}
	}()
}

func (w *writer) write(client *http.Client, nodes []*realhost.Host, round int) {
	var name string
	accepted := slices.ContainsFunc(nodes, func(n *realhost.Host) bool {
		name = fmt.Sprintf("round-%d-%s", round, n.Name)
		body := strings.NewReader(`{"metadata": {"name": "` + name + `"}}`)
		return succeeded(client.Post("https://"+n.Address+":6443/api/v1/namespaces/default/configmaps", "application/json", body)) //nolint:bodyclose // succeeded closes it
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	if accepted {
		w.names, w.failed = append(w.names, name), 0
	} else {
		w.failed++
		w.longest = max(w.longest, w.failed)
	}
}

func (w *writer) acknowledged() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.names)
}

// keepOnly forgets the writes that a restore has given up.
func (w *writer) keepOnly(names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.names = names
}

// takeOutage returns the most rounds that have failed in a row since the last call.
func (w *writer) takeOutage() (rounds int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	rounds, w.longest, w.failed = w.longest, 0, 0
	return rounds
}

// available runs a step during which the API must keep accepting writes.
func (c *cluster) available(name string, step func()) {
	c.t.Helper()
	before := len(c.writer.acknowledged())
	c.writer.takeOutage()
	step()
	written, outage := len(c.writer.acknowledged())-before, c.writer.takeOutage()
	c.t.Logf("step %q: %d objects written, at most %d rounds in a row refused by all nodes", name, written, outage)
	if written == 0 || outage > outageLimit {
		c.t.Errorf("the API was unavailable in step %q", name)
	}
}
