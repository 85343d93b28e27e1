package provision

import (
	"crypto/ed25519"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/provision/simulated"
	"muster/provision/test/support/testenv"
)

func TestMain(m *testing.M) {
	testenv.PrepareForClusters()
	os.Exit(m.Run())
}

// oneHost is for the few tests that need a member and the insides of this package. All others are in test/simulated/clusters.
type oneHost struct {
	t    *testing.T
	dir  string
	host *simulated.Host
	opts Options
}

func startOneHost(t *testing.T) *oneHost {
	h, programs := &oneHost{t: t, dir: t.TempDir()}, testenv.Launchers(t)
	public, private, err := ed25519.GenerateKey(nil)
	h.must(err)
	authorized, err := ssh.NewPublicKey(public)
	h.must(err)
	block, err := ssh.MarshalPrivateKey(private, "test")
	h.must(err)
	h.must(os.WriteFile(filepath.Join(h.dir, "id"), pem.EncodeToMemory(block), 0o600))
	h.host, err = simulated.StartHost(simulated.HostOptions{Name: "a", Dir: filepath.Join(h.dir, "a"), AuthorizedKey: authorized})
	h.must(err)
	t.Cleanup(func() {
		if err := h.host.Close(); err != nil {
			t.Error(err)
		}
	})
	login := remote.Options{SSHDir: filepath.Join(h.dir, ".ssh"), ConfigFiles: []string{}, AgentSocket: "none"}
	h.opts = Options{SSH: login, BinaryDir: programs, ReadyTimeout: 30 * time.Second}.withDefaults()
	return h
}

func (h *oneHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// load returns the inventory, with further YAML at the top level.
func (h *oneHost) load(extra string) *inventory.Cluster {
	ports := h.host.Ports()
	text := fmt.Sprintf(`%scluster: test
controllers:
  - name: a
    address: 127.0.0.1
    ssh: {user: root, identityFile: id, port: %d, hostKey: %q}
    server: {clientPort: %d, peerPort: %d, metricsPort: %d}
`, extra, ports.SSH, h.host.Fingerprint(), ports.Client, ports.Peer, ports.Metrics)
	cluster, _, err := inventory.Load(filepath.Join(h.dir, "muster.yaml"), strings.NewReader(text), inventory.AllowLoopback())
	h.must(err)
	return cluster
}
