package kvserver

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/srv"
	"go.etcd.io/etcd/client/pkg/v3/types"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"golang.org/x/net/dns/dnsmessage"

	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/nameserver"
	"muster/kvserver/test/support/testclient"
	"muster/kvserver/test/support/wait"
)

// New members find each other with a discovery service, which can be a member of another
// cluster. Later starts do not need the service.
func TestDiscoveryService(t *testing.T) {
	t.Parallel()
	service, err := Start(single(t))
	if err != nil {
		t.Fatal(err)
	}
	endpoint := service.clients[0].Addr().String()
	size := &pb.PutRequest{Key: []byte("/_etcd/registry/new-one/_config/size"), Value: []byte("2")}
	testclient.Must(t, pb.NewKVClient(testclient.Connect(t, endpoint)).Put, size)
	configs := make([]Config, 2)
	servers := make([]*Server, 2)
	started := make(chan error)
	for i, name := range []string{"a", "b"} {
		config := single(t)
		config.Name = name
		config.ListenPeerURLs = []string{"http://" + loopback.Address(t)}
		config.InitialAdvertisePeerURLs = config.ListenPeerURLs
		config.Discovery.Service.Endpoints, config.Discovery.Service.Token = []string{endpoint}, "new-one"
		configs[i] = config
		go func() {
			var err error
			servers[i], err = Start(config)
			started <- err
		}()
	}
	for range servers {
		if err := <-started; err != nil {
			t.Fatal(err)
		}
	}
	awaitMembers := func(server *Server) {
		t.Helper()
		select {
		case <-server.Ready():
		case <-time.After(60 * time.Second):
			t.Fatal("not ready")
		}
		if members := server.Replica().Machine().Members(); len(members) != 2 {
			t.Errorf("the members are %v", members)
		}
	}
	for _, server := range servers {
		awaitMembers(server)
	}
	if err := service.Close(); err != nil {
		t.Error(err)
	}
	if err := servers[0].Close(); err != nil {
		t.Error(err)
	}
	if servers[0], err = Start(configs[0]); err != nil {
		t.Fatal(err)
	}
	awaitMembers(servers[0])
	for _, server := range servers {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Three members find each other with SRV records, and clients find them, as with etcd.
func TestDiscoveryInDNS(t *testing.T) {
	services := map[string][]dnsmessage.SRVResource{}
	// place adds a record, and returns the URL with the address and that with the name.
	place := func(service, host, domain string) (listen, advertise []string) {
		address := loopback.Address(t)
		name, port := host+"."+domain, netip.MustParseAddrPort(address).Port()
		key := "_" + service + "._tcp." + domain + "."
		services[key] = append(services[key], dnsmessage.SRVResource{Target: dnsmessage.MustNewName(name + "."), Port: port})
		return []string{"http://" + address}, []string{fmt.Sprintf("http://%s:%d", name, port)}
	}
	var theirs []*embed.Config
	var ours []Config
	for _, host := range []string{"a", "b", "c"} {
		etcd := embed.NewConfig()
		etcd.Name, etcd.Dir, etcd.DNSCluster, etcd.InitialCluster = "member-"+host, filepath.Join(t.TempDir(), "etcd"), "etcd.test", ""
		etcd.LogLevel, etcd.UnsafeNoFsync = "fatal", true
		listen, advertise := place("etcd-server", host, etcd.DNSCluster)
		etcd.ListenPeerUrls, etcd.AdvertisePeerUrls = types.MustNewURLs(listen), types.MustNewURLs(advertise)
		listen, advertise = place("etcd-client", host, etcd.DNSCluster)
		etcd.ListenClientUrls, etcd.AdvertiseClientUrls = types.MustNewURLs(listen), types.MustNewURLs(advertise)
		theirs = append(theirs, etcd)

		config := single(t)
		config.Name, config.Discovery.Domain = etcd.Name, "musterd.test"
		config.ListenPeerURLs, config.InitialAdvertisePeerURLs = place("etcd-server", host, config.Discovery.Domain)
		config.ListenClientURLs, config.AdvertiseClientURLs = place("etcd-client", host, config.Discovery.Domain)
		ours = append(ours, config)
	}
	nameserver.Use(t, services)
	for i := range ours {
		etcd, err := embed.StartEtcd(theirs[i])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(etcd.Close)
		server, err := Start(ours[i])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = server.Close() })
	}
	want, got := membersInDNS(t, "etcd.test"), membersInDNS(t, "musterd.test")
	if want != got {
		t.Errorf("the members are\n%s\nand with etcd\n%s", got, want)
	}
}

// membersInDNS asks the members in the SRV records for the list of members, until each of
// them has started and told its name. It returns the list without ports and domain.
func membersInDNS(t *testing.T, domain string) string {
	t.Helper()
	found, err := srv.GetClient("etcd-client", domain, "")
	if err != nil {
		t.Fatal(err)
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: found.Endpoints, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	port := regexp.MustCompile(regexp.QuoteMeta(domain) + `:\d+`)
	var members []string
	wait.Eventually(t, "the members of "+domain+" have names", func() bool {
		list, err := client.MemberList(t.Context())
		if err != nil {
			return false // there may be no leader yet
		}
		members = nil
		for _, m := range list.Members {
			members = append(members, port.ReplaceAllString(fmt.Sprint(m.Name, m.PeerURLs, m.ClientURLs), "PORT"))
		}
		return !slices.ContainsFunc(members, func(m string) bool { return !strings.HasPrefix(m, "member-") })
	})
	slices.Sort(members)
	return strings.Join(members, "\n")
}
