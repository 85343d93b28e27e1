package simulated

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"sync"

	"golang.org/x/crypto/ssh"
	"gopkg.in/yaml.v3"

	"muster/provision/base/durable"
	"muster/provision/hint"
	"muster/provision/inventory"
)

// ClusterOptions are the options of StartCluster.
type ClusterOptions struct {
	// Dir has the inventory, the SSH key, and one directory for each host. If
	// it is the Dir of an earlier cluster, its hosts start again, with the same
	// files and addresses.
	Dir string
	// Hosts is the number of hosts, 1 to MaxHosts. 0 means as many as Dir has,
	// or 3.
	Hosts int
	// Name of the cluster in the inventory; default practice.
	Name string
	// User is the SSH user of every host. The default is root.
	User string
	// Stacked adds a kubelet and containers to every host, and sets the topology
	// in the inventory.
	Stacked bool
	// Lenient is that of HostOptions.
	Lenient bool
	Log     *slog.Logger
}

// MaxHosts is the largest simulated cluster: the addresses of one /24.
const MaxHosts = 200

const defaultHosts = 3

// Cluster is a group of simulated hosts with their inventory.
type Cluster struct {
	// Inventory is the path of an inventory that every command accepts.
	Inventory string
	// Hosts are in the order of the inventory.
	Hosts []*Host
}

// record is what StartCluster saves, to start the same hosts again.
type record struct {
	Name string `json:"name"`
	User string `json:"user"`
	// Stacked says that the hosts have a kubelet.
	Stacked bool         `json:"stacked,omitempty"`
	Hosts   []hostRecord `json:"hosts"`
}

type hostRecord struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Ports   Ports  `json:"ports"`
}

// StartCluster starts the hosts in parallel and writes the inventory.
func StartCluster(opts ClusterOptions) (*Cluster, error) {
	if opts.Hosts < 0 || opts.Hosts > MaxHosts {
		return nil, hint.Add(fmt.Errorf("%d simulated hosts cannot be started", opts.Hosts), fmt.Sprintf("start 1 to %d hosts", MaxHosts))
	}
	dir, err := filepath.Abs(opts.Dir)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the directory of the simulated hosts: %w", err)
	}
	r, err := loadRecord(dir, opts)
	if err != nil {
		return nil, err
	}
	login, err := loadKey(filepath.Join(dir, "id_ed25519"))
	if err != nil {
		return nil, fmt.Errorf("read or create the SSH key: %w", err)
	}
	c := &Cluster{Inventory: filepath.Join(dir, "inventory.yaml"), Hosts: make([]*Host, len(r.Hosts))}
	if err := c.start(dir, r, login.PublicKey(), opts); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	for i, h := range c.Hosts {
		r.Hosts[i] = hostRecord{Name: h.name, Address: h.address, Ports: h.ports}
	}
	if err := errors.Join(r.save(dir), c.writeInventory(r)); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Cluster) start(dir string, r record, login ssh.PublicKey, opts ClusterOptions) error {
	failed := make([]error, len(r.Hosts))
	free := make(chan struct{}, runtime.NumCPU())
	var all sync.WaitGroup
	for i, h := range r.Hosts {
		all.Go(func() {
			free <- struct{}{}
			defer func() { <-free }()
			c.Hosts[i], failed[i] = StartHost(HostOptions{
				Name: h.Name, Dir: filepath.Join(dir, h.Name), Address: h.Address, Ports: h.Ports,
				User: r.User, Kubelet: r.Stacked, AuthorizedKey: login, Lenient: opts.Lenient, Log: opts.Log,
			})
		})
	}
	all.Wait()
	return errors.Join(failed...)
}

const recordFile = "practice.json"

// loadRecord returns the record in dir, or that of a new cluster.
func loadRecord(dir string, opts ClusterOptions) (record, error) {
	var r record
	data, err := os.ReadFile(filepath.Join(dir, recordFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return newRecord(opts), nil
	case err != nil:
		return r, fmt.Errorf("read the record of the simulated hosts: %w", err)
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return r, hint.Add(fmt.Errorf("read %s: %w", filepath.Join(dir, recordFile), err), "delete the directory to start with new hosts")
	}
	if opts.Hosts != 0 && opts.Hosts != len(r.Hosts) {
		return r, hint.Add(fmt.Errorf("%s has %d simulated hosts, not %d", dir, len(r.Hosts), opts.Hosts), "omit the number of hosts, or choose another directory")
	}
	return r, nil
}

func newRecord(opts ClusterOptions) record {
	r := record{Name: opts.Name, User: opts.User, Stacked: opts.Stacked, Hosts: make([]hostRecord, opts.Hosts)}
	if r.Name == "" {
		r.Name = "practice"
	}
	if r.User == "" {
		r.User = "root"
	}
	if opts.Hosts == 0 {
		r.Hosts = make([]hostRecord, defaultHosts)
	}
	// Each cluster has its own network, so that their addresses differ.
	a, b := 1+rand.IntN(250), rand.IntN(250)
	for i := range r.Hosts {
		r.Hosts[i] = hostRecord{Name: fmt.Sprintf("controller-%d", i), Address: fmt.Sprintf("127.%d.%d.%d", a, b, 11+i)}
	}
	return r
}

func (r record) save(dir string) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the record of the simulated hosts: %w", err)
	}
	if err := replaceFile(filepath.Join(dir, recordFile), data); err != nil {
		return fmt.Errorf("save the record of the simulated hosts: %w", err)
	}
	return nil
}

// replaceFile writes a file on the workstation, which no reader sees incomplete.
func replaceFile(name string, data []byte) error {
	return durable.WriteFile(name, 0o600, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// writeInventory leaves an existing inventory alone, because it may have been edited.
func (c *Cluster) writeInventory(r record) error {
	if _, err := os.Stat(c.Inventory); err == nil {
		return nil
	}
	doc := inventory.Cluster{Name: r.Name, Practice: true, SSH: inventory.SSH{User: r.User, IdentityFile: "id_ed25519"}}
	if r.Stacked {
		doc.Topology = inventory.Stacked
	}
	for _, h := range c.Hosts {
		doc.Hosts = append(doc.Hosts, inventory.Host{
			Name: h.name, Address: h.address,
			SSH:    inventory.SSH{Port: h.ports.SSH, HostKey: h.Fingerprint()},
			Server: inventory.Server{ClientPort: h.ports.Client, PeerPort: h.ports.Peer, MetricsPort: h.ports.Metrics},
		})
	}
	text, err := yaml.Marshal(doc)
	if err != nil {
		return fmt.Errorf("encode the inventory: %w", err)
	}
	text = append([]byte("# Simulated hosts on this machine, written when they were first started.\n"), text...)
	if err := replaceFile(c.Inventory, text); err != nil {
		return fmt.Errorf("write the inventory: %w", err)
	}
	return nil
}

// Close stops every host. Their files remain.
func (c *Cluster) Close() error {
	failed := make([]error, len(c.Hosts))
	var all sync.WaitGroup
	for i, h := range c.Hosts {
		if h != nil {
			all.Go(func() { failed[i] = h.Close() })
		}
	}
	all.Wait()
	return errors.Join(failed...)
}
