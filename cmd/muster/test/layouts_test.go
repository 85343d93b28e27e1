package test

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"encoding/pem"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"
	"gopkg.in/yaml.v3"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/kvserver/test/support/manual"
	"muster/kvserver/test/support/tier"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/simulated"
)

// layoutRow is a command that runs on every layout. One with $ONE runs for each cluster of the
// inventory. $HOST is the last controller of that cluster, and $NODE the last node of Kubernetes.
type layoutRow struct {
	line string
	code int
	// refusal returns the exit code for a cluster that the command refuses, and otherwise 0.
	refusal func(*inventory.Cluster) int
	// lost returns the controllers that lose their data before the command.
	lost func(all []inventory.Host) []inventory.Host
}

func withOneMember(c *inventory.Cluster) int {
	if len(c.Hosts) == 1 {
		return errortext.ExitFailed
	}
	return errortext.ExitOK
}

func withoutNodes(c *inventory.Cluster) int {
	if c.Topology != inventory.Stacked && len(c.APIServers())+len(c.Resources()) == 0 {
		return errortext.ExitUsage
	}
	return errortext.ExitOK
}

// withoutFirstNode: a stacked control plane begins with one node.
func withoutFirstNode(c *inventory.Cluster) int {
	if c.Topology == inventory.Stacked && len(c.Hosts) > 1 {
		return errortext.ExitUsage
	}
	return withoutNodes(c)
}

// layoutRows build on each other.
var layoutRows = []layoutRow{
	{line: "validate"},
	{line: "trust --yes"},
	{line: "plan", code: errortext.ExitDrift},
	{line: "adopt --yes $ONE", code: errortext.ExitFailed},
	{line: "apply --yes"},
	{line: "status -o wide"},
	{line: "status -o html $ONE"},
	{line: "ctl $ONE -- put /kept/a 1"},
	{line: "doctor -o json $ONE"},
	{line: "exec $ONE -- true"},
	{line: "exec --rolling --yes $ONE -- true"},
	{line: "logs -n 1 $ONE"},
	{line: "top --interval 100ms $ONE"},
	{line: "heal $ONE"},
	{line: "monitoring prometheus"},
	{line: "image image.tar"},
	{line: "kubeadm config"},
	{line: "kubeadm init kubeadm.yaml", refusal: withoutFirstNode},
	{line: "kubeadm join $NODE", refusal: withoutNodes},
	{line: "kubeadm upgrade v1.34.3", refusal: withoutNodes},
	{line: "kubeadm reset $NODE", refusal: withoutNodes},
	{line: "certs check $ONE"},
	{line: "certs csr $ONE", code: errortext.ExitUsage},
	{line: "certs export --for kube-apiserver exported $ONE"},
	{line: "certs encrypt-key --recipient $RECIPIENT --ca-identity identity $ONE"},
	{line: "certs decrypt-key --ca-identity identity $ONE"},
	{line: "certs recover $ONE"},
	{line: "certs renew --all $ONE"},
	{line: "certs rotate-ca --yes --prepared prometheus,kube-apiserver"},
	{line: "backup $CLUSTER.db $ONE"},
	{line: "backup list $ONE"},
	{line: "backup verify $CLUSTER.db $ONE"},
	{line: "backup diff $CLUSTER.db $CLUSTER.db $ONE"},
	{line: "backup history /kept/a $ONE", code: errortext.ExitUsage},
	{line: "restore $CLUSTER.db --prefix /kept/ --yes $ONE"},
	{line: "restore $CLUSTER.db --yes-lose-writes $CLUSTER $ONE"},
	{line: "recover --yes-lose-writes $CLUSTER $ONE", refusal: withOneMember, lost: func(all []inventory.Host) []inventory.Host { return all[:len(all)-1] }},
	{line: "replace $HOST --yes $ONE", lost: func(all []inventory.Host) []inventory.Host { return all[max(1, len(all)-1):] }},
	{line: "remove $HOST --yes $ONE", refusal: withOneMember},
	{line: "reset --data --yes $ONE"},
}

// withoutLayout are the commands that read no inventory.
var withoutLayout = []string{"init", "demo", "practice", "man", "version"}

func TestEveryCommandHasALayoutRow(t *testing.T) {
	root := newRoot()
	covered := map[*cobra.Command]bool{}
	for _, row := range layoutRows {
		c, _, _ := root.Find(strings.Fields(row.line))
		covered[c] = true
	}
	var visit func(parent *cobra.Command)
	visit = func(parent *cobra.Command) {
		for _, c := range parent.Commands() {
			isGroup := c.HasSubCommands() && c.Use == c.Name()
			if !covered[c] && !isGroup && !slices.Contains(withoutLayout, c.Name()) {
				t.Errorf("layoutRows has no row for %s", c.CommandPath())
			}
			visit(c)
		}
	}
	visit(root)
}

const apiServerApart = `cluster: prod
controllers: [10.240.0.10, 10.240.0.11, 10.240.0.12]
kubernetes: {apiservers: [10.240.0.20, 10.240.0.21]}
`

// layouts returns the inventories of the examples by name, and the usual external one.
func layouts(t *testing.T) map[string]string {
	all := map[string]string{"apiserver-apart": apiServerApart}
	files, _ := filepath.Glob("../../../examples/*.yaml")
	if len(files) == 0 {
		t.Fatal("no examples were found")
	}
	for _, file := range files {
		all[strings.TrimSuffix(filepath.Base(file), ".yaml")] = contentOf(t, file)
	}
	// The other walk-through has the layout of stacked.yaml.
	all["kubernetes-external"] = manual.Read(t, "../../../examples/kubernetes-external/README.md").File("yaml", "cluster:")
	return all
}

func contentOf(t *testing.T, file string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestEveryCommandOnEveryLayout(t *testing.T) {
	t.Parallel()
	for name, text := range layouts(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tier.Shard(t)
			s := simulateLayout(t, text)
			for _, row := range layoutRows {
				s.run(row)
			}
		})
	}
}

// simulatedLayout is an inventory whose machines are simulated hosts.
type simulatedLayout struct {
	*workstation
	t         *testing.T
	clusters  []*inventory.Cluster
	machines  map[string]*simulated.Host // by the name of a member
	recipient string
}

func simulateLayout(t *testing.T, text string) *simulatedLayout {
	s := &simulatedLayout{workstation: newWorkstation(t), t: t, machines: map[string]*simulated.Host{}}
	s.muster = filepath.Join(t.TempDir(), "muster")
	s.check(installBeside(s.muster, s.programs))
	identity, err := age.GenerateX25519Identity()
	s.check(err)
	s.recipient = identity.Recipient().String()
	s.write("identity", identity.String())
	s.write("kubeadm.yaml", "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\ncontrolPlaneEndpoint: 127.0.0.1:6443\n")
	s.clusters, _, err = inventory.LoadAll(filepath.Join(s.home, inventories.DefaultFile), strings.NewReader(text))
	s.check(err)
	s.simulateMachines()
	var documents []string
	for _, c := range s.clusters {
		document, err := yaml.Marshal(c)
		s.check(err)
		documents = append(documents, string(document))
	}
	s.write(inventories.DefaultFile, strings.Join(documents, "---\n"))
	return s
}

func (s *simulatedLayout) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *simulatedLayout) write(name, text string) {
	s.check(os.WriteFile(filepath.Join(s.home, name), []byte(text), 0o600))
}

// simulateMachines puts simulated hosts in the place of all machines of the clusters.
func (s *simulatedLayout) simulateMachines() {
	byOriginal := map[string]*simulated.Host{}
	key := filepath.Join(s.home, "key")
	signer := s.newKey(key)
	start := func(name, user string) *simulated.Host {
		h, err := simulated.StartHost(simulated.HostOptions{
			Name: name, Dir: s.t.TempDir(), User: user, AuthorizedKey: signer, Kubelet: s.clusters[0].Topology == inventory.Stacked,
		})
		s.check(err)
		s.t.Cleanup(func() { s.check(h.Close()) })
		return h
	}
	var connect func(name string, address *string, login *inventory.SSH) *simulated.Host
	connect = func(name string, address *string, login *inventory.SSH) *simulated.Host {
		if byOriginal[*address] == nil {
			byOriginal[*address] = start(name, login.User)
		}
		h := byOriginal[*address]
		if login.Bastion != nil {
			bastion := *login.Bastion
			connect("bastion", &bastion.Address, &bastion)
			login.Bastion = &bastion
		}
		*address, login.Port, login.HostKey, login.IdentityFile = h.Address(), h.Ports().SSH, h.Fingerprint(), key
		return h
	}
	for _, c := range s.clusters {
		c.Practice, c.Heal, c.SSH = true, true, inventory.SSH{}
		for i := range c.Hosts {
			entry := &c.Hosts[i]
			h := connect(entry.Name, &entry.Address, &entry.SSH)
			ports := h.Ports()
			if c.Instance != "" {
				ports = start("reservation", "").Ports()
			}
			entry.InternalAddress, s.machines[entry.Name] = "", h
			entry.Server.ClientPort, entry.Server.PeerPort, entry.Server.MetricsPort = ports.Client, ports.Peer, ports.Metrics
		}
		if len(c.APIServers())+len(c.Resources()) > 0 {
			for i := range c.Kubernetes.APIServers {
				entry := &c.Kubernetes.APIServers[i]
				connect(entry.Name, &entry.Address, &entry.SSH)
			}
		}
	}
}

func (s *simulatedLayout) newKey(file string) ssh.PublicKey {
	public, private, err := ed25519.GenerateKey(nil)
	s.check(err)
	block, err := ssh.MarshalPrivateKey(private, "")
	s.check(err)
	s.check(os.WriteFile(file, pem.EncodeToMemory(block), 0o600))
	key, err := ssh.NewPublicKey(public)
	s.check(err)
	return key
}

var panicLine = regexp.MustCompile(`(?m)^(panic|fatal error): `)

// onlySlow reports a result of doctor whose only findings come from a busy machine.
func onlySlow(out []byte) bool {
	var checkup provision.Checkup
	if json.NewDecoder(bytes.NewReader(out)).Decode(&checkup) != nil {
		return false
	}
	return len(checkup.Findings) > 0 && !slices.ContainsFunc(checkup.Findings, func(f provision.Finding) bool {
		return !strings.HasPrefix(f.Code, "slow-") && f.Code != "short-timeouts"
	})
}

func (s *simulatedLayout) run(row layoutRow) {
	clusters := s.clusters[:1]
	if strings.Contains(row.line, "$ONE") {
		clusters = s.clusters
	}
	for _, c := range clusters {
		last, want := c.Hosts[len(c.Hosts)-1], row.code
		node := last.Name
		if c.Kubernetes != nil && len(c.Kubernetes.APIServers) > 0 {
			node = c.Kubernetes.APIServers[len(c.Kubernetes.APIServers)-1].Name
		}
		if row.refusal != nil {
			want = row.refusal(c)
		}
		if row.lost != nil {
			for _, entry := range row.lost(c.Hosts) {
				_ = os.RemoveAll(s.machines[entry.Name].Path(entry.Server.DataDir)) // the member may write meanwhile
				s.machines[entry.Name].Reboot()
			}
		}
		line := strings.NewReplacer("$ONE", "--cluster "+c.Name, "$CLUSTER", c.Name,
			"$HOST", last.Name, "$NODE", node, "$RECIPIENT", s.recipient).Replace(row.line)
		cmd := s.command(strings.Fields(line)...)
		cmd.Dir = s.home
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != want && !onlySlow(out) || panicLine.Match(out) {
			s.t.Fatalf("muster %s: %v, want the exit code %d\n%s", line, err, want, out)
		}
	}
}
