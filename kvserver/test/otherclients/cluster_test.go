//go:build clients

package otherclients

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
)

// patience is the time limit of each step on a busy machine.
const patience = time.Minute

// installed is where `make test-clients` installs the clients.
var installed = sync.OnceValue(func() string {
	dir, err := filepath.Abs("../../../.cache/clients")
	if err != nil {
		panic(err)
	}
	return dir
})

type member = processes.Member

// cluster is three members on loopback. Their clients use TLS.
type cluster struct {
	*processes.Cluster
	tls transport.TLSInfo // of clients
}

// startCluster starts the members and puts the leader first.
func startCluster(t *testing.T, binary string, flags ...string) *cluster {
	t.Helper()
	certificate, err := transport.SelfCert(zap.NewNop(), t.TempDir(), []string{loopback.Host() + ":0"}, 1)
	check(t, err)
	flags = append([]string{"--logger", "zap", "--log-level", "warn", "--cert-file", certificate.CertFile, "--key-file", certificate.KeyFile}, flags...)
	c := &cluster{processes.StartCluster(t, binary, 3, flags...), transport.TLSInfo{TrustedCAFile: certificate.CertFile}}
	for _, m := range c.Members {
		c.await(t, m)
	}
	for i, m := range c.Members {
		if c.leads(t, m) {
			c.Members[0], c.Members[i] = m, c.Members[0]
		}
	}
	return c
}

// await returns when a member answers a linearizable read.
func (c *cluster) await(t *testing.T, m *member) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	_, err := c.client(t, "", m).Get(ctx, "none")
	if !errors.Is(err, rpctypes.ErrUserEmpty) { // the member reads before it checks the user
		check(t, err)
	}
}

func (c *cluster) leads(t *testing.T, m *member) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	status, err := c.client(t, "", m).Status(ctx, m.Endpoint())
	check(t, err)
	return status.Leader == status.Header.MemberId
}

// client logs in with the password of protect, unless user is empty.
func (c *cluster) client(t *testing.T, user string, members ...*member) *clientv3.Client {
	t.Helper()
	tls, err := c.tls.ClientConfig()
	check(t, err)
	config := clientv3.Config{TLS: tls, Username: user, Logger: zap.NewNop()}
	if user != "" {
		config.Password = password
	}
	for _, m := range members {
		config.Endpoints = append(config.Endpoints, m.Endpoint())
	}
	client, err := clientv3.New(config)
	check(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

const password = "pass"

// protect enables auth. User "client" may read and write the keys with a prefix. It
// returns a client of root.
func (c *cluster) protect(t *testing.T, prefix string) *clientv3.Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	anyone := c.client(t, "", c.Members...)
	for _, name := range []string{"root", "client"} {
		_, err := anyone.UserAdd(ctx, name, password)
		check(t, err)
		_, err = anyone.RoleAdd(ctx, name)
		check(t, err)
		_, err = anyone.UserGrantRole(ctx, name, name)
		check(t, err)
	}
	_, err := anyone.RoleGrantPermission(ctx, "client", prefix, clientv3.GetPrefixRangeEnd(prefix), clientv3.PermissionType(clientv3.PermReadWrite))
	check(t, err)
	_, err = anyone.AuthEnable(ctx)
	check(t, err)
	for _, m := range c.Members {
		wait.Eventually(t, "auth is enabled on "+m.Name, func() bool {
			status, err := c.client(t, "", m).AuthStatus(ctx)
			check(t, err)
			return status.Enabled
		})
	}
	return c.client(t, "root", c.Members...)
}

func (c *cluster) endpoints() (endpoints []string) {
	for _, m := range c.Members {
		endpoints = append(endpoints, m.Endpoint())
	}
	return endpoints
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
