package answers

import (
	"flag"
	"log/slog"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"

	"muster/kvserver"
	"muster/kvserver/test/support/etcd37"
	"muster/kvserver/test/support/inprocess"
	"muster/kvserver/test/support/testclient"
	"muster/kvserver/test/support/tier"
)

var clientFront = flag.String("kvserver.client-front", kvserver.Default().ClientFront, "ClientFront of the members in the tests")

// single returns the configuration of a cluster of one member.
func single(t *testing.T) kvserver.Config {
	t.Helper()
	tier.Slow(t)
	config := kvserver.Default()
	config.DataDir, config.Logger = filepath.Join(t.TempDir(), "data"), slog.New(slog.DiscardHandler)
	config.ListenPeerURLs, config.ListenClientURLs = []string{"http://127.0.0.1:0"}, []string{"http://127.0.0.1:0"}
	config.ClientFront = *clientFront
	return config
}

func running(t *testing.T, config kvserver.Config) *kvserver.Server {
	t.Helper()
	return inprocess.Start(t, config)[0]
}

func addressOf(server *kvserver.Server) string { return server.ClientAddrs()[0].String() }

// side is one of the two servers whose answers are compared.
type side struct {
	conn *grpc.ClientConn
	url  string
}

// bothSides starts etcd and musterd as empty clusters of one member.
func bothSides(t *testing.T) (etcd, ours side) {
	t.Helper()
	return bothSidesWith(t, func(*embed.Config, *kvserver.Config) {})
}

// bothSidesWith starts both servers with changed configurations. The returned
// connections do not use TLS.
func bothSidesWith(t *testing.T, set func(etcd *embed.Config, ours *kvserver.Config)) (etcd, ours side) {
	t.Helper()
	alike := single(t)
	etcd = connect(t, etcd37.Start(t, func(config *embed.Config) { set(config, &alike) }))
	return etcd, connect(t, addressOf(running(t, alike)))
}

func connect(t *testing.T, address string) side {
	t.Helper()
	return side{conn: testclient.Connect(t, address), url: "http://" + address}
}
