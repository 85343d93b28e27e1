package lab

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/pki"
	"muster/provision/etcdclient"
	"muster/provision/test/support/testenv/realhost"
)

var (
	rootfs   = flag.String("lab.rootfs", "", "directory with the files of a host; without it the tests are skipped")
	programs = flag.String("lab.programs", "", "directory with muster, musterd and musterctl")
	hold     = flag.Duration("lab.hold", 0, "keep the hosts for this time after a failure")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *rootfs != "" {
		if err := realhost.Isolate(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	os.Exit(m.Run())
}

func needHosts(t testing.TB) {
	t.Helper()
	if *rootfs == "" {
		t.Skip("needs -lab.rootfs; run make test-lab")
	}
}

// behindBastion is the host on which root may not log in, and whose sshd answers only the bastion.
const behindBastion = 2

// hosts are the controllers, their bastion and the workstation.
type hosts struct {
	t           testing.TB
	workstation *realhost.Workstation
	state       string // directory: keys, ssh_config, the cluster's certificates
	inventory   string
	names       []string
	machines    []*realhost.Host
	bastion     *realhost.Host
	equipment   []func(*hosts, *realhost.Host)
}

// up creates n hosts and their inventory. They are removed when the test ends. Each
// machine gets the equipment before it boots.
func up(t testing.TB, n int, equipment ...func(*hosts, *realhost.Host)) *hosts {
	t.Helper()
	needHosts(t)
	w := realhost.NewWorkstation(t)
	t.Setenv("HOME", w.Dir)
	h := &hosts{t: t, workstation: w, state: w.Dir, inventory: filepath.Join(w.Dir, "inventory.yaml"), machines: make([]*realhost.Host, n), equipment: equipment}
	h.bastion = w.NewHost(*rootfs, "bastion", 5)
	h.bastion.Boot()
	inventory := "cluster: lab\npki: {dir: pki}\nssh: {user: root, identityFile: .ssh/id_ed25519}\ncontrollers:\n"
	config := fmt.Sprintf("IdentityFile %[1]s/.ssh/id_ed25519\nUserKnownHostsFile %[1]s/.ssh/known_hosts\nBatchMode yes\n", w.Dir)
	for i := range n {
		h.names = append(h.names, fmt.Sprintf("controller-%d", i))
		h.create(i)
		inventory += fmt.Sprintf("- name: %s\n  address: %s\n", h.names[i], h.address(i))
		config += fmt.Sprintf("Host %s\nHostName %s\n", h.names[i], h.address(i))
		if i == behindBastion {
			key := strings.Fields(h.bastion.Must("ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub"))[1]
			inventory += fmt.Sprintf("  ssh: {user: admin, bastion: {address: %s, user: admin, identityFile: .ssh/id_ed25519, hostKey: %q}}\n", h.bastion.Address, key)
			config += "User admin\nProxyJump admin@" + h.bastion.Address + "\n"
		}
	}
	w.Write("inventory.yaml", inventory)
	w.Write("ssh_config", config)
	t.Cleanup(func() {
		if t.Failed() {
			<-time.After(*hold)
		}
	})
	return h
}

// create boots a new machine for a controller.
func (h *hosts) create(i int) {
	h.t.Helper()
	m := h.workstation.NewHost(*rootfs, h.names[i], 10+i)
	for _, equip := range h.equipment {
		equip(h, m)
	}
	m.Boot()
	if i == behindBastion { // the network namespace keeps the rule while the power is off
		m.Must("rm /root/.ssh/authorized_keys; iptables -A INPUT -p tcp --dport 22 ! -s " + h.bastion.Address + " -j REJECT --reject-with tcp-reset")
	}
	m.Must("systemctl is-system-running --wait || true") // degraded is enough
	h.machines[i] = m
}

func (h *hosts) address(i int) string { return realhost.Subnet + strconv.Itoa(10+i) }

func (h *hosts) endpoint(i int) string { return fmt.Sprintf("https://%s:2379", h.address(i)) }

// endpoints lists the client URLs of every host but those in without.
func (h *hosts) endpoints(without ...int) string {
	var urls []string
hosts:
	for i := range h.names {
		for _, w := range without {
			if i == w {
				continue hosts
			}
		}
		urls = append(urls, h.endpoint(i))
	}
	return strings.Join(urls, ",")
}

// try runs a command and returns what it wrote to standard output. The error
// carries everything it wrote.
func (h *hosts) try(timeout time.Duration, stdin, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.WaitDelay = time.Second
	cmd.Stdin = strings.NewReader(stdin)
	var out, diagnostics bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &diagnostics
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s %s: %w\n%s%s", name, strings.Join(args, " "), err, out.String(), diagnostics.String())
	}
	return out.String(), nil
}

// must is try for what has to work.
func (h *hosts) must(timeout time.Duration, name string, args ...string) string {
	h.t.Helper()
	out, err := h.try(timeout, "", name, args...)
	if err != nil {
		h.t.Fatal(err)
	}
	return out
}

// on runs a command on a host as the user muster logs in as.
func (h *hosts) on(host, command string) string {
	h.t.Helper()
	return h.must(30*time.Second, "ssh", "-F", filepath.Join(h.state, "ssh_config"), host, command)
}

// muster runs the installer on the lab's inventory.
func (h *hosts) muster(timeout time.Duration, args ...string) (string, error) {
	return h.try(timeout, "", filepath.Join(*programs, "muster"), append(args, "-f", h.inventory)...)
}

// etcdctl runs the distribution's own client against some endpoints.
func (h *hosts) etcdctl(stdin, endpoints string, args ...string) (string, error) {
	pki := filepath.Join(h.state, "pki")
	return h.try(20*time.Second, stdin, "etcdctl", append([]string{
		"--endpoints", endpoints, "--command-timeout", "10s",
		"--cacert", filepath.Join(pki, "ca.crt"),
		"--cert", filepath.Join(pki, "healthcheck-client.crt"),
		"--key", filepath.Join(pki, "healthcheck-client.key"),
	}, args...)...)
}

// connect returns a Go client of one member, which the caller closes.
func (h *hosts) connect(i int) *clientv3.Client {
	h.t.Helper()
	read := func(name string) []byte {
		content, err := os.ReadFile(filepath.Join(h.state, "pki", name))
		h.check(err)
		return content
	}
	config, err := etcdclient.TLS(read("ca.crt"), pki.Pair{Cert: read("healthcheck-client.crt"), Key: read("healthcheck-client.key")})
	h.check(err)
	client, err := etcdclient.Connect("", h.endpoint(i), config, new(net.Dialer).DialContext)
	h.check(err)
	return client
}

// check ends the test after an error.
func (h *hosts) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// endpointStatus is an element of what "endpoint status -w json" prints.
type endpointStatus struct {
	Endpoint string
	Status   struct {
		Header struct {
			ClusterID uint64 `json:"cluster_id"`
			MemberID  uint64 `json:"member_id"`
		}
		Version string
		Leader  uint64
		DBSize  int64
	}
}

// status asks every endpoint, in the order of the hosts.
func (h *hosts) status() []endpointStatus {
	h.t.Helper()
	out, err := h.etcdctl("", h.endpoints(), "endpoint", "status", "-w", "json")
	if err != nil {
		h.t.Fatal(err)
	}
	var status []endpointStatus
	unmarshal(h.t, out, &status)
	if len(status) != len(h.names) {
		h.t.Fatalf("endpoint status answers for %d of %d endpoints", len(status), len(h.names))
	}
	return status
}

// eventually polls until check holds, and reports how long that took.
func eventually(t testing.TB, limit time.Duration, what string, check func() error) time.Duration {
	t.Helper()
	began := time.Now()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		err := check()
		if err == nil {
			return time.Since(began)
		}
		if time.Since(began) > limit {
			t.Fatalf("%s: not within %s: %v", what, limit, err)
		}
		<-tick.C
	}
}

func since(t time.Time) time.Duration { return time.Since(t).Round(10 * time.Millisecond) }
