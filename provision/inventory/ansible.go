package inventory

import (
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"

	"muster/provision/hint"
	"muster/provision/inventory/internal/ansible"
	"muster/templates/shellword"
)

func ansibleProblem(file string) Problem {
	command := "muster init --from " + shellword.Quote(file)
	if filepath.Clean(file) == "muster.yaml" { // init never overwrites a file
		command += " -f cluster.yaml"
	}
	return Problem{
		File: file, Line: 1, Column: 1, Text: "this is an inventory of Ansible or Kubespray, not of muster",
		Hint: "to convert it, run " + command,
	}
}

// HostsOfAnsible returns the hosts of the group etcd or etcd_cluster in an Ansible or Kubespray inventory, in INI or YAML.
// It sets their names, addresses and SSH settings, and no defaults.
func HostsOfAnsible(r io.Reader) ([]Host, error) {
	text, err := io.ReadAll(io.LimitReader(r, MaxSize+1))
	if err != nil {
		return nil, err
	}
	if len(text) > MaxSize {
		return nil, hint.Add(fmt.Errorf("the file is larger than %d KiB", MaxSize>>10), "pass a copy with only the etcd hosts")
	}
	other := ansible.Read(string(decoded(text)))
	if other == nil {
		return nil, hint.Add(errors.New("the file is not an Ansible inventory in INI or YAML"),
			"pass the output of ansible-inventory --list --yaml")
	}
	found, err := other.EtcdHosts()
	var hosts []Host
	for _, h := range found {
		hosts = append(hosts, hostOfAnsible(h))
	}
	return hosts, err
}

func hostOfAnsible(from ansible.Host) Host {
	h := Host{Address: from.Address, InternalAddress: from.InternalAddress}
	if net.ParseIP(from.Name) == nil {
		h.Name = strings.ReplaceAll(strings.ToLower(from.Name), "_", "-")
	}
	h.SSH.User, h.SSH.Port, h.SSH.IdentityFile = from.User, from.Port, from.IdentityFile
	for _, b := range from.Bastions {
		h.SSH.Bastion = &SSH{Address: b.Address, User: b.User, Port: b.Port, IdentityFile: b.IdentityFile, Bastion: h.SSH.Bastion}
	}
	return h
}
