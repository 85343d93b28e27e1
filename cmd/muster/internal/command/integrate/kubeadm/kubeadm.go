// Package kubeadm writes the shell scripts that create, extend, upgrade and reduce a control
// plane with kubeadm and muster.
package kubeadm

import (
	"cmp"
	_ "embed" // for the scripts
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"text/template"

	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/templates/shellword"
)

//go:embed scripts.tmpl
var scripts string

// ControlPlane is the control plane that uses a cluster.
type ControlPlane struct {
	cluster *inventory.Cluster
	program []string
	list    string // the key of the inventory that has the nodes
	values  values
}

// values fill a script.
type values struct {
	// Muster is the command for the main cluster, and Apply the one for all clusters of Kubernetes.
	Muster, Apply string
	// Renewals are the commands for the certificates of all clusters. CannotSign reports that somebody else has the CA key.
	Renewals     []string
	CannotSign   bool
	Stacked, Yes bool
	Nodes        []node
	// Node is the subject of the script, and Other a node that stays as it is.
	Node, Other     node
	Config, Version string
	// SavesKeys is kubernetes.saveKeys. KeyPlaces is the result of placeKeys; empty if no keys are saved.
	SavesKeys, Restore bool
	KeyPlaces          string
	// OwnAddress is an advertiseAddress of the user that is not that of Node.
	OwnAddress string
	Joining    joining
	// Patches is the directory in the configuration of Node, as a word of a shell.
	Patches  string
	Upgrades []upgrading
	// Tag is that of the images of Version.
	Tag       string
	Snapshots []snapshotBefore
	// Script is the subcommand of muster kubeadm.
	Script string
}

type node struct {
	Name string
	// Address is the one to advertise; empty if kubeadm is to choose it.
	Address string
}

// For returns the control plane of a cluster. program is the command line of muster. With yes the
// scripts ask no questions.
func For(c *inventory.Cluster, program []string, yes bool) (ControlPlane, error) {
	p := ControlPlane{cluster: c, program: program, list: "kubernetes.apiservers"}
	v := &p.values
	v.Stacked, v.Yes = c.Topology == inventory.Stacked, yes
	v.SavesKeys = c.Kubernetes != nil && c.Kubernetes.SaveKeys
	v.Muster = shellword.Join(slices.Concat(program, []string{"-f", c.File(), "--cluster", c.Name})...)
	// A script is often the repair of a problem, or has to pass through one.
	v.Apply = "m apply --allow-problems"
	v.Renewals, v.CannotSign = []string{"m certs renew --all --allow-problems"}, c.PKI.External || c.Ignores("ca-key-missing")
	for _, sibling := range c.Siblings() {
		v.Apply += " --cluster " + sibling.Name
		renew := []string{"-f", c.File(), "--cluster", sibling.Name, "certs", "renew", "--all", "--allow-problems"}
		v.Renewals = append(v.Renewals, shellword.Join(slices.Concat(program, renew)...))
	}
	if yes {
		v.Apply += " --yes"
	}
	if v.Stacked {
		p.list = "controllers"
		for _, h := range c.Hosts {
			v.Nodes = append(v.Nodes, node{h.Name, advertised(h)})
		}
	}
	for _, a := range c.APIServers() {
		controller, _ := c.Controller(a)
		v.Nodes = append(v.Nodes, node{a.Name, advertised(controller)})
	}
	if len(v.Nodes) == 0 {
		return p, usage.Error(errors.New("the inventory names no control-plane node"), "list the nodes under kubernetes.apiservers, or write topology: stacked")
	}
	v.Node = v.Nodes[0]
	return p, nil
}

func advertised(h inventory.Host) string {
	if _, err := netip.ParseAddr(h.ClientHost()); err != nil {
		return ""
	}
	return h.ClientHost()
}

// Init returns the script that creates the first node with the configuration in a file, and with the
// saved keys if there are any. With restore, the data comes from a backup.
func (p ControlPlane) Init(file string, saved []pki.File, restore bool) (string, error) {
	if p.values.Stacked && len(p.values.Nodes) > 1 {
		return "", usage.Error(fmt.Errorf("a stacked control plane begins with one node, but the inventory has %d controllers", len(p.values.Nodes)),
			"list only "+p.values.Node.Name+", and add each further node for muster kubeadm join")
	}
	encrypted := slices.ContainsFunc(saved, func(f pki.File) bool { return f.Name == provision.EncryptionFile })
	p.values.Restore = restore
	text, err := os.ReadFile(file)
	if err == nil {
		p.values.Config, err = complete(text, p.cluster, p.values.Node.Address, func(config mapping) {
			if len(saved) > 0 {
				p.values.KeyPlaces = placeKeys(config, encrypted)
			}
		})
	}
	if err != nil {
		return "", usage.Error(fmt.Errorf("read kubeadm's configuration %s: %w", file, err),
			cmp.Or(hint.Of(err), "pass a file with a ClusterConfiguration; muster kubeadm config prints one to begin with"))
	}
	if address := advertisedIn(p.values.Config); address != p.values.Node.Address {
		p.values.OwnAddress = address
	}
	byKind, _ := documents([]byte(p.values.Config)) // complete has read them
	p.values.Patches = patchesIn(byKind["InitConfiguration"])
	return p.render("init")
}

// Reset returns the script that removes a node.
func (p ControlPlane) Reset(name string) (string, error) {
	if err := p.choose(name, "to remove the whole cluster, run muster reset, and then kubeadm reset on the node"); err != nil {
		return "", err
	}
	return p.render("reset")
}

// choose sets Node and Other.
func (p *ControlPlane) choose(name, hintIfAlone string) error {
	nodes := p.values.Nodes
	own := slices.IndexFunc(nodes, func(n node) bool { return n.Name == name })
	other := slices.IndexFunc(nodes, func(n node) bool { return n.Name != name })
	switch {
	case own < 0:
		return usage.Error(fmt.Errorf("the inventory has no control-plane node %q", name), "list it under "+p.list)
	case other < 0:
		return usage.Error(fmt.Errorf("%s is the only control-plane node", name), hintIfAlone)
	}
	p.values.Node, p.values.Other = nodes[own], nodes[other]
	return nil
}

func (p ControlPlane) render(script string) (string, error) {
	t, err := template.New("").Funcs(template.FuncMap{"quote": shellword.Quote}).Parse(scripts)
	if err != nil {
		return "", err
	}
	p.values.Script = script
	var text strings.Builder
	err = t.ExecuteTemplate(&text, script, p.values)
	return text.String(), err
}
