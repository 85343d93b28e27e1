package installations

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/writer"
	"muster/pki"
	"muster/provision/etcdclient"
	"muster/provision/test/support/testenv/realhost"
)

const password = "secret"

func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) await(what string, try func(context.Context) error) {
	s.t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); ; <-time.After(500 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
		err := try(ctx)
		if cancel(); err == nil {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("%s: %v", what, err)
		}
	}
}

// client is a program on a host with a URL, and with the certificates in a directory of the workstation.
type client struct {
	host     *realhost.Host
	url      string
	config   *tls.Config
	password string
}

func (s *site) client(h *realhost.Host, url, dir string) client {
	read := func(name string) []byte {
		text, err := os.ReadFile(filepath.Join(s.Dir, dir, name))
		s.check(err)
		return text
	}
	config, err := etcdclient.TLS(read("ca.crt"), pki.Pair{Cert: read("client.crt"), Key: read("client.key")})
	s.check(err)
	config.MaxVersion = tls.VersionTLS12 // for which cipher-suites counts
	return client{h, url, config, choose(s.has("users"), password, "")}
}

func (c client) dial(ctx context.Context, _, address string) (net.Conn, error) {
	if name, port, _ := net.SplitHostPort(address); net.ParseIP(name) == nil {
		address = net.JoinHostPort(c.host.Address, port)
	}
	return c.host.Dial(ctx, address)
}

func (c client) connect() (*clientv3.Client, error) {
	return etcdclient.Connect(c.password, c.url, c.config, c.dial)
}

func (c client) use(do func(*clientv3.Client) error) error {
	etcd, err := c.connect()
	if err != nil {
		return err
	}
	defer etcd.Close()
	return do(etcd)
}

// contents describes the keys that fill has written, the leases and the users.
func (s *site) contents(c client) (text string) {
	s.t.Helper()
	s.await("read at "+c.url, func(ctx context.Context) error {
		return c.use(func(etcd *clientv3.Client) error {
			keys, keysErr := etcd.Get(ctx, "/data/", clientv3.WithPrefix())
			leases, leasesErr := etcd.Leases(ctx)
			users, usersErr := etcd.UserList(ctx)
			if err := errors.Join(keysErr, leasesErr, usersErr); err != nil {
				return err
			}
			text = fmt.Sprint(keys.Kvs, leases.Leases, slices.DeleteFunc(users.Users, func(name string) bool { return name == pki.HealthcheckUser }))
			return nil
		})
	})
	return text
}

func (s *site) fill(c client) {
	s.contents(c)
	ctx, must := s.t.Context(), func(_ any, err error) { s.t.Helper(); s.check(err) }
	s.check(c.use(func(etcd *clientv3.Client) error {
		lease, err := etcd.Grant(ctx, 7200)
		s.check(err)
		for i := range 10 {
			must(etcd.Put(ctx, fmt.Sprint("/data/", i%7), fmt.Sprint(i), clientv3.WithLease(choose(i == 5, lease.ID, 0))))
		}
		must(etcd.Compact(ctx, 4))
		for range choose(s.has("aged"), 170, 0) { // these requests stay only in the WAL
			must(etcd.Delete(ctx, strings.Repeat("x", 1<<20)))
		}
		if s.has("repaired") { // as after a restore without flags
			must(etcd.MemberUpdate(ctx, lease.MemberId, []string{"http://localhost:2380"}))
		}
		if s.has("users") {
			must(etcd.UserAdd(ctx, "root", password))
			must(etcd.RoleAdd(ctx, "root"))
			must(etcd.UserGrantRole(ctx, "root", "root"))
			must(etcd.AuthEnable(ctx))
		}
		return nil
	}))
	if s.has("aged") {
		s.await("etcd deletes its first WAL file", func(context.Context) error {
			_, err := c.host.Run("! ls " + cmp.Or(s.wal, s.data+"/member/wal") + "/0000000000000000-*")
			return err
		})
	}
	if s.has("v2") {
		web := http.Client{Transport: &http.Transport{DialContext: c.dial, TLSClientConfig: c.config, DisableKeepAlives: true}}
		response, err := web.PostForm(c.url+"/v2/keys/queue", url.Values{"value": {"1"}})
		s.check(err)
		response.Body.Close()
	}
}

func (s *site) write(c client) *writer.Writer {
	return writer.Start(s.t, 100*time.Millisecond, writer.Reconnecting(3*time.Second, c.connect))
}

func (s *site) mustHave(c client, writers ...*writer.Writer) {
	s.check(c.use(func(etcd *clientv3.Client) error {
		for _, w := range writers {
			w.MustBeIn(etcd)
		}
		_, err := etcd.Put(s.t.Context(), "/last", "")
		return err
	}))
}
