package inventory

import (
	"fmt"
	"regexp"
	"slices"
)

// Kubernetes describes the Kubernetes cluster that stores its data in this
// cluster.
type Kubernetes struct {
	// APIServers are the machines that run a kube-apiserver. muster installs
	// the CA certificate and a client certificate on each, where kubeadm looks
	// for them. Each must be able to connect to every member. They may be
	// controllers.
	APIServers []APIServer `yaml:"apiservers,omitempty" json:"apiservers,omitempty"`
	// Resources are the resources that this cluster stores, if another
	// document of the same file has the cluster for all others: "events", or
	// GROUP/RESOURCE such as "coordination.k8s.io/leases". Both clusters must
	// have the same pki.dir.
	Resources []string `yaml:"resources,omitempty" json:"resources,omitempty"`
	// SaveKeys makes apply copy the files that Kubernetes cannot create again
	// from the control plane to pki.dir: the CAs of Kubernetes and of the front
	// proxy, the key of the service accounts, and the EncryptionConfiguration.
	// That directory then opens every Secret. Without apiservers, apply looks on the controllers. Defaults to true.
	SaveKeys bool `yaml:"saveKeys,omitempty" json:"saveKeys"`
	// RenewCertificates makes certs renew and heal also renew the certificates of kubeadm
	// when they are due, and restart the control plane, one node at a time.
	RenewCertificates bool `yaml:"renewCertificates,omitempty" json:"renewCertificates,omitempty"`
}

// APIServer is a machine that runs a kube-apiserver.
type APIServer struct {
	// Name is the name of the machine in messages, a DNS name. Defaults to
	// the name of the controller if the machine is one, and otherwise to
	// apiserver-N, where N is the position in the list, starting at 0.
	Name string `yaml:"name,omitempty" json:"name,omitempty"`
	// Address is the IP address or host name that the workstation connects to.
	Address string `yaml:"address" json:"address"`
	// SSH overrides the connection settings of the cluster. A controller has
	// these settings in its own entry.
	SSH SSH `yaml:"ssh,omitempty" json:"ssh,omitzero"`
}

// APIServers are the machines on which a kube-apiserver runs and which this
// cluster's own document lists.
func (c *Cluster) APIServers() []APIServer {
	if c.Kubernetes == nil {
		return nil
	}
	return c.Kubernetes.APIServers
}

// Callers are the machines on which a kube-apiserver runs that uses this
// cluster: those that a sibling's document lists too, and the controllers of one
// that is stacked.
func (c *Cluster) Callers() []APIServer {
	all := slices.Clone(c.APIServers())
	for _, s := range c.siblings {
		all = append(all, s.APIServers()...)
		if s.Topology == Stacked {
			for _, h := range s.Hosts {
				all = append(all, APIServer{Name: h.Name, Address: h.Address, SSH: h.SSH})
			}
		}
	}
	return all
}

// Resources are those that the cluster is for; none when it is for all that no
// sibling is for.
func (c *Cluster) Resources() []string {
	if c.Kubernetes == nil {
		return nil
	}
	return c.Kubernetes.Resources
}

// Controller is the controller that is the same machine, if there is one.
func (c *Cluster) Controller(a APIServer) (Host, bool) {
	for _, h := range c.Hosts {
		if machineAt(h.Address, h.SSH) == machineAt(a.Address, a.SSH) {
			return h, true
		}
	}
	return Host{}, false
}

func (d *document) fillKubernetes(c *Cluster) {
	if c.Kubernetes == nil {
		return
	}
	for i := range c.Kubernetes.APIServers {
		a := &c.Kubernetes.APIServers[i]
		a.SSH.respell(&a.Address)
		d.completeSSH(&a.SSH)
		a.SSH.inherit(c.SSH)
		ownSSH := d.given(join(element("kubernetes.apiservers", i), "ssh"))
		h, ok := c.Controller(*a)
		if at := slices.IndexFunc(c.Hosts, func(h Host) bool { return h.Address == a.Address }); !ok && !ownSSH && at >= 0 && !isLoopback(a.Address) {
			h, ok = c.Hosts[at], true // the address alone names a controller with its own port or bastion
		}
		if ok {
			fill(&a.Name, h.Name)
			if isLoopback(a.Address) || !ownSSH {
				a.SSH = h.SSH
			}
		}
		fill(&a.Name, fmt.Sprintf("apiserver-%d", i))
	}
}

// resourceShape is a resource of Kubernetes', with its group unless that is the
// core's.
var resourceShape = regexp.MustCompile(`^([a-z0-9]([a-z0-9.-]*[a-z0-9])?/)?[a-z][a-z0-9]*$`)

func (d *document) checkKubernetes(c *Cluster) {
	if c.Kubernetes == nil || d.bad["kubernetes"] {
		return
	}
	if f := "kubernetes.apiservers"; d.given(f) {
		d.checkAPIServers(f, c)
	}
	if c.Kubernetes.SaveKeys && len(c.Kubernetes.Resources) > 0 {
		d.problem("kubernetes.saveKeys", "this cluster stores only some resources", "move the line to the main cluster")
	}
	switch f := "kubernetes.renewCertificates"; {
	case !c.Kubernetes.RenewCertificates:
	case len(c.Kubernetes.Resources) > 0:
		d.problem(f, "this cluster stores only some resources", "move the line to the main cluster")
	case c.Topology != Stacked && len(c.Kubernetes.APIServers) == 0:
		d.problem(f, "the inventory names no control-plane node", "list the nodes under kubernetes.apiservers")
	}
	seen := map[string]bool{}
	for i, resource := range c.Kubernetes.Resources {
		field := element("kubernetes.resources", i)
		switch {
		case !d.given(field):
		case !resourceShape.MatchString(resource):
			d.problem(field, fmt.Sprintf("%q is not a Kubernetes resource", printable(resource)), "write events, or GROUP/RESOURCE such as coordination.k8s.io/leases")
		case seen[resource]:
			d.problem(field, resource+" appears twice", "remove one of the two")
		}
		seen[resource] = true
	}
}

func (d *document) checkAPIServers(list string, c *Cluster) {
	if c.Topology == Stacked {
		d.problem(list, "in the stacked topology every controller has a kube-apiserver", "remove the list, or write topology: external")
		return
	}
	names, machines := map[string]int{}, map[string]int{}
	for i, a := range c.Kubernetes.APIServers {
		field := element(list, i)
		if d.bad[field] {
			continue
		}
		d.checkMachineName(join(field, "name"), a.Name)
		if address := join(field, "address"); a.Address == "" && !d.bad[address] {
			d.problem(address, "is missing", "write the IP address or the name of the machine")
		} else {
			d.checkAddress(address, a.Address, a.SSH.Port == 0)
		}
		d.checkHostSSH(field, a.SSH)
		d.checkUniqueIn(list, machines, i, join(field, "address"), machineAt(a.Address, a.SSH), a.Address, "machine")
		d.checkUniqueIn(list, names, i, join(field, "name"), a.Name, a.Name, "name")
		d.checkIsController(field, c, a)
	}
}

// checkIsController reports what an API server on a controller, or on another
// machine, must not say.
func (d *document) checkIsController(field string, c *Cluster, a APIServer) {
	own, ok := c.Controller(a)
	for i, h := range c.Hosts {
		switch controller := element("controllers", i); {
		case ok && h.Name == own.Name:
			if f := join(field, "name"); d.given(f) && a.Name != h.Name {
				d.problem(f, fmt.Sprintf("this machine is %s, whose name is %q", controller, printable(h.Name)), "remove the line")
			}
			if f := join(field, "ssh"); d.given(f) && !isLoopback(a.Address) && !d.given(f+".port") && !d.given(f+".bastion") {
				d.problem(f, "this machine is "+controller+", which has its own ssh settings", "write the ssh settings there")
			}
		case h.Name == a.Name && h.Address == a.Address && a.Name != "":
			d.problem(join(field, "ssh"), "differs in the port or the bastion from "+controller+", which has the same name and address",
				"remove it if this is the same machine, or else write a different name")
		case h.Name == a.Name && a.Name != "":
			d.problem(join(field, "name"), fmt.Sprintf("%q is already the name of %s, which is a different machine", printable(a.Name), controller), "write a different one")
		}
	}
}
