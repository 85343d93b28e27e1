package inventory

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
)

// Together checks what shows only when the inventories of several clusters are
// used in one run: each needs a name and machines of its own, and certificates
// too unless it is for some resources of the Kubernetes that a sibling is for.
// The error is of type Problems, each at the later of the two clusters. The
// clusters come from Load or LoadAll.
func Together(clusters []*Cluster) error {
	t := together{names: map[string]*Cluster{}, backups: map[string]*Cluster{}, machines: map[string][]tenant{}, apiservers: map[string]*Cluster{}}
	for n, c := range clusters {
		t.taken(c, t.names, c.Name, "cluster", fmt.Sprintf("%q is already the name of", c.Name), "give each cluster a unique name")
		if b := c.Backup; b != nil && b.To != "" {
			t.taken(c, t.backups, b.Endpoint+" "+b.To, "backup.to", fmt.Sprintf("%q already has the continuous backup of", b.To),
				"write a separate location for each cluster, such as one that ends in /"+c.Name)
		}
		for _, earlier := range clusters[:n] {
			if earlier.PKI.Dir == c.PKI.Dir && earlier != c {
				t.certificates(c, earlier)
			}
		}
		for i, h := range c.Hosts {
			t.machine(c, i, h)
		}
		for i, a := range c.APIServers() {
			t.taken(c, t.apiservers, machineAt(a.Address, a.SSH), join(element("kubernetes.apiservers", i), "address"),
				fmt.Sprintf("%q already gets the certificates of", a.Address), "list the machine in one cluster only; if clusters share a pki.dir, list it in the first of them")
		}
	}
	if len(t.problems) == 0 {
		return nil // not a nil Problems in an interface
	}
	return t.problems
}

// together is what clusters have, by the cluster that has it first.
type together struct {
	names, backups, apiservers map[string]*Cluster
	machines                   map[string][]tenant
	problems                   Problems
}

// tenant is a cluster on a machine.
type tenant struct {
	cluster *Cluster
	host    Host
}

// machine reports what a controller has in common with that of an earlier cluster
// on the same machine.
func (t *together) machine(c *Cluster, i int, h Host) {
	key, field := machineAt(h.Address, h.SSH), element("controllers", i)
	for _, earlier := range t.machines[key] {
		other := earlier.cluster
		if other == c {
			continue // the document has told
		}
		if other.Instance == c.Instance {
			hint := "write another machine, or run both clusters on this one: give this cluster an instance (instance: " + c.Name + ") and different ports"
			t.problem(c, join(field, "address"), fmt.Sprintf("%q is already a controller of cluster %s", h.Address, other.place()), hint)
			continue
		}
		own, theirs := h.Server, earlier.host.Server
		for _, port := range []int{own.ClientPort, own.PeerPort, own.MetricsPort} {
			if slices.Contains([]int{theirs.ClientPort, theirs.PeerPort, theirs.MetricsPort}, port) {
				t.problem(c, field, fmt.Sprintf("port %d on %q is already used by cluster %s", port, h.Address, other.place()), "write other ports under server")
			}
		}
		if own.DataDir == theirs.DataDir {
			t.problem(c, field, fmt.Sprintf("the directory %s on %q is already used by cluster %s", own.DataDir, h.Address, other.place()), "write another server.dataDir")
		}
	}
	t.machines[key] = append(t.machines[key], tenant{c, h})
}

// taken reports what an earlier cluster has as well.
func (t *together) taken(c *Cluster, by map[string]*Cluster, key, field, text, hint string) {
	if earlier := by[key]; earlier != nil && earlier != c {
		t.problem(c, field, fmt.Sprintf("%s cluster %s", text, earlier.place()), hint)
		return
	}
	by[key] = c
}

func (t *together) problem(c *Cluster, field, text, hint string) {
	t.problems = append(t.problems, c.doc.note(field, text, hint))
}

// place names a cluster and where it is written.
func (c *Cluster) place() string {
	line, _ := c.doc.position("")
	return fmt.Sprintf("%s (%s:%d)", c.Name, c.doc.file, line)
}

// certificates reports certificates that a cluster must not share with an
// earlier one.
func (t *together) certificates(c, earlier *Cluster) {
	if !slices.Contains(c.siblings, earlier) || len(c.Resources()) == 0 && len(earlier.Resources()) == 0 {
		t.problem(c, "pki.dir", c.PKI.Dir+" already has the certificates of cluster "+earlier.place(),
			"give each cluster its own pki.dir; if the clusters store different resources of one Kubernetes, write them in one file and list the resources of each further cluster, such as kubernetes: {resources: [events]}")
		return
	}
	own, theirs := c.PKI, earlier.PKI
	own.ExtraSANs, theirs.ExtraSANs = nil, nil
	own.KeyAlgorithm, theirs.KeyAlgorithm = cmp.Or(own.KeyAlgorithm, ECDSAP256), cmp.Or(theirs.KeyAlgorithm, ECDSAP256)
	if !reflect.DeepEqual(own, theirs) {
		t.problem(c, "pki", "the settings differ from those of cluster "+earlier.place()+", which has the same pki.dir", "write the same settings under pki in both documents; only extraSANs may differ")
	}
	for i, h := range c.Hosts {
		if slices.ContainsFunc(earlier.Hosts, func(o Host) bool { return o.Name == h.Name }) {
			t.problem(c, join(element("controllers", i), "name"),
				fmt.Sprintf("%q is already the name of a controller of cluster %s, which has the same pki.dir", h.Name, earlier.place()), fmt.Sprintf("write another one, such as name: %s-%d", c.Name, i))
		}
	}
	for i, r := range c.Resources() {
		if slices.Contains(earlier.Resources(), r) {
			t.problem(c, element("kubernetes.resources", i), r+" is already a resource of cluster "+earlier.place(), "remove one of the two")
		}
	}
}

// machineAt tells a machine from others: one address can lead to several, by the SSH port or the bastion.
func machineAt(address string, s SSH) string {
	way := address + " " + strconv.Itoa(cmp.Or(s.Port, DefaultSSHPort))
	if s.Bastion != nil {
		way += " " + machineAt(s.Bastion.Address, *s.Bastion)
	}
	return way
}
