package kvserver

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/testclient"
)

// With --listen-client-http-urls the other client ports serve only gRPC.
func TestHTTPOnPortsOfItsOwn(t *testing.T) {
	t.Parallel()
	config := single(t)
	config.ListenClientHTTPURLs = []string{"http://" + loopback.Address(t)}
	server := running(t, config)
	shared := server.clients[0].Addr().String()
	conn := testclient.Connect(t, shared)
	if _, err := pb.NewKVClient(conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("k")}); err != nil {
		t.Error(err)
	}
	plain := &http.Client{Timeout: 20 * time.Second}
	if response, err := plain.Get("http://" + shared + "/version"); err == nil {
		_ = response.Body.Close()
		t.Error("the port of gRPC serves HTTP")
	}
	if body := string(testclient.Fetch(t, config.ListenClientHTTPURLs[0]+"/version")); !strings.Contains(body, "etcdserver") {
		t.Errorf("/version is %s", body)
	}
	response, err := plain.Post(config.ListenClientHTTPURLs[0]+"/v3/kv/range", "application/json", strings.NewReader(`{"key":"aw=="}`))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
		t.Errorf("the gateway answers %s %s (%v)", response.Status, body, err)
	}
}

// A URL with the address of a socket from systemd uses that socket.
func TestSocketActivation(t *testing.T) {
	address := loopback.Address(t)
	socket, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	config := single(t)
	config.ListenClientURLs, config.Inherited = []string{"http://" + address}, []net.Listener{socket}
	running(t, config)
	testclient.Fetch(t, "http://"+address+"/version")
}
