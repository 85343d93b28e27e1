package kvserver

import (
	"flag"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"muster/kvserver/test/support/tier"
)

var clientFront = flag.String("kvserver.client-front", frontOwn, "ClientFront of the members in the tests")

// single returns the configuration of a cluster of one member on free ports.
func single(t *testing.T) Config {
	t.Helper()
	tier.Slow(t)
	config := Default()
	config.ClientFront = *clientFront
	config.DataDir, config.Logger = filepath.Join(t.TempDir(), "data"), discard()
	config.ListenPeerURLs = []string{"http://127.0.0.1:0"}
	config.ListenClientURLs = []string{"http://127.0.0.1:0"}
	config.HeartbeatInterval, config.ElectionTimeout = 20*time.Millisecond, 200*time.Millisecond
	return config
}

// start runs a member until the end of the test, or until the returned function is
// called.
func start(t *testing.T, config Config) (*Server, func()) {
	t.Helper()
	server, err := Start(config)
	if err != nil {
		t.Fatal(err)
	}
	stop := sync.OnceFunc(func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return server, stop
}

func awaitReady(t *testing.T, server *Server) {
	t.Helper()
	select {
	case <-server.Ready():
	case err := <-server.replica.Failed():
		t.Fatal(err)
	case <-time.After(30 * time.Second):
		t.Fatal("the member is not ready")
	}
}

// running starts a member, and waits until it is ready.
func running(t *testing.T, config Config) *Server {
	t.Helper()
	config.BcryptCost = bcrypt.MinCost
	server, _ := start(t, config)
	awaitReady(t, server)
	return server
}

func addressOf(server *Server) string { return server.ClientAddrs()[0].String() }
