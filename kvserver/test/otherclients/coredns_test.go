//go:build clients

package otherclients

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/net/dns/dnsmessage"

	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
)

// CoreDNS answers with records from its etcd plugin, which logs in with a password.
func TestCoreDNS(t *testing.T) {
	compare(t, func(t *testing.T, c *cluster) string {
		root := c.protect(t, "/skydns/")
		server := startCoreDNS(t, c)
		var shown strings.Builder
		ask := func(kind dnsmessage.Type, name string) {
			t.Helper()
			fmt.Fprintf(&shown, "%v %s: %s\n", kind, name, server.answer(t, kind, name))
		}
		put := func(name, record string, options ...clientv3.OpOption) {
			t.Helper()
			_, err := root.Put(t.Context(), "/skydns/test/example/"+name, record, options...)
			check(t, err)
		}
		ask(dnsmessage.TypeA, "www.example.test.")
		put("www/a", `{"host":"10.0.0.1","ttl":30}`)
		put("www/b", `{"host":"10.0.0.2"}`)
		put("www/c", `{"host":"2001:db8::1"}`)
		put("db/a", `{"host":"10.0.0.3","port":5432,"priority":10,"weight":5}`)
		put("db/b", `{"host":"www.example.test","port":5433,"priority":20}`)
		put("note", `{"text":"a text"}`)
		put("alias", `{"host":"www.example.test"}`)
		lease, err := root.Grant(t.Context(), 600)
		check(t, err)
		put("leased", `{"host":"10.0.0.4"}`, clientv3.WithLease(lease.ID))
		_, err = root.Put(t.Context(), "/skydns/arpa/in-addr/10/0/0/1", `{"host":"www.example.test"}`)
		check(t, err)
		ask(dnsmessage.TypeA, "www.example.test.")
		ask(dnsmessage.TypeAAAA, "www.example.test.")
		ask(dnsmessage.TypeSRV, "db.example.test.")
		ask(dnsmessage.TypeSRV, "*.example.test.")
		ask(dnsmessage.TypeTXT, "note.example.test.")
		ask(dnsmessage.TypeA, "alias.example.test.")
		ask(dnsmessage.TypeA, "leased.example.test.")
		ask(dnsmessage.TypePTR, "1.0.0.10.in-addr.arpa.")
		put("www/a", `{"host":"10.0.0.9"}`)
		ask(dnsmessage.TypeA, "www.example.test.")
		_, err = root.Revoke(t.Context(), lease.ID)
		check(t, err)
		ask(dnsmessage.TypeA, "leased.example.test.")

		c.Members[0].Kill()
		ask(dnsmessage.TypeA, "www.example.test.")
		put("www/a", `{"host":"10.0.0.10"}`)
		ask(dnsmessage.TypeA, "www.example.test.")
		c.Start(c.Members[0])
		c.await(t, c.Members[0])
		_, err = root.Delete(t.Context(), "/skydns/test/example/www/", clientv3.WithPrefix())
		check(t, err)
		ask(dnsmessage.TypeA, "www.example.test.")
		return shown.String()
	})
}

// nameServer is the address of a DNS server.
type nameServer string

func startCoreDNS(t *testing.T, c *cluster) nameServer {
	t.Helper()
	address := loopback.Address(t)
	host, port, err := net.SplitHostPort(address)
	check(t, err)
	config := filepath.Join(t.TempDir(), "Corefile")
	check(t, os.WriteFile(config, fmt.Appendf(nil, `example.test:%[1]s 10.in-addr.arpa:%[1]s {
    bind %[2]s
    etcd {
        endpoint https://%[3]s
        tls %[4]s
        credentials client %[5]s
        max-lease-ttl 1m
    }
    errors
}
`, port, host, strings.Join(c.endpoints(), " https://"), c.tls.TrustedCAFile, password), 0o600))
	processes.Start(t, config+".log", exec.Command(filepath.Join(installed(), "coredns"), "-conf", config))
	return nameServer(address)
}

// answer asks until the server has an answer, which it does not have while it starts or
// while the cluster elects a leader. It returns the code and the sorted records.
func (s nameServer) answer(t *testing.T, kind dnsmessage.Type, name string) string {
	t.Helper()
	query := dnsmessage.Message{
		Header:    dnsmessage.Header{RecursionDesired: true},
		Questions: []dnsmessage.Question{{Name: dnsmessage.MustNewName(name), Type: kind, Class: dnsmessage.ClassINET}},
	}
	packet, err := query.Pack()
	check(t, err)
	var message dnsmessage.Message
	wait.Eventually(t, "the answer for "+name, func() bool {
		conn, err := net.Dial("udp", string(s))
		check(t, err)
		defer conn.Close()
		check(t, conn.SetDeadline(time.Now().Add(10*time.Second)))
		if _, err := conn.Write(packet); err != nil {
			return false
		}
		reply := make([]byte, 4096)
		n, err := conn.Read(reply)
		if err != nil {
			return false
		}
		check(t, message.Unpack(reply[:n]))
		return message.RCode != dnsmessage.RCodeServerFailure
	})
	lines := []string{}
	for _, resource := range append(message.Answers, message.Additionals...) {
		lines = append(lines, fmt.Sprintf("\n  %v %d %v", resource.Header.Name, resource.Header.TTL, resource.Body))
	}
	slices.Sort(lines)
	return message.RCode.String() + strings.Join(lines, "")
}
