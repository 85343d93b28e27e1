package inventory

import (
	"net"
	"strconv"
	"strings"

	"muster/provision/inventory/internal/ansible"
	"muster/templates/shellword"
)

func ansibleProblem(file string, other *ansible.Inventory) Problem {
	var logins, entries []string
	for _, h := range other.EtcdHosts() {
		login := h.Address
		if h.Port != "" {
			login = net.JoinHostPort(login, h.Port)
		}
		logins, entries = append(logins, strings.TrimPrefix(h.User+"@"+login, "@")), append(entries, ansibleEntry(h))
	}
	steps := "add names, private addresses (internalAddress) and the bastion to the file from muster init with the addresses of the etcd hosts"
	if logins != nil {
		steps = "run `muster init " + shellword.Join(logins...) + "`, and replace the list in its file by controllers: [" + strings.Join(entries, ", ") + "]"
	}
	return Problem{
		File: file, Line: 1, Column: 1, Text: "this is an inventory of Ansible or Kubespray, not of muster",
		Hint: "docs/adopt.md has the steps if etcd runs there already; for a new cluster, " + steps,
	}
}

// ansibleEntry returns a host as an element of controllers.
func ansibleEntry(h ansible.Host) string {
	bastion := ""
	for _, b := range h.Bastions {
		bastion = flowMapping("address", flowScalar(b.Address), "user", flowScalar(b.User), "port", b.Port, "bastion", bastion)
	}
	name := strings.ReplaceAll(strings.ToLower(h.Name), "_", "-")
	if net.ParseIP(name) != nil {
		name = ""
	}
	return flowMapping("name", flowScalar(name), "address", flowScalar(h.Address), "internalAddress", flowScalar(h.InternalAddress),
		"ssh", flowMapping("user", flowScalar(h.User), "port", h.Port, "identityFile", flowScalar(h.IdentityFile), "bastion", bastion))
}

// flowMapping takes keys and values in turn, and leaves out what is empty.
func flowMapping(pairs ...string) string {
	var fields []string
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			fields = append(fields, pairs[i]+": "+pairs[i+1])
		}
	}
	if fields == nil {
		return ""
	}
	return "{" + strings.Join(fields, ", ") + "}"
}

func flowScalar(value string) string {
	if strings.ContainsAny(value, `:,[]{}#&*!|>'"%@`) {
		return strconv.Quote(value)
	}
	return value
}
