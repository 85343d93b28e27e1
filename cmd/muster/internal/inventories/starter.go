package inventories

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/cmd/muster/internal/usage"
	"muster/provision/inventory"
	"muster/templates"
)

// Starter has the choices of muster init. Machines are written as [user@]address[:port].
type Starter struct {
	Name, IdentityFile, Topology, BackupTo, ServerBinary string
	Hosts, APIServers                                    []string
	// Imported are the hosts of another tool's inventory, in place of Hosts.
	Imported []inventory.Host
}

// Render returns an inventory. It needs at least one host.
func (s Starter) Render() ([]byte, error) {
	starter, err := parseHosts(s.Name, s.IdentityFile, slices.Concat(s.Hosts, s.APIServers))
	if err != nil {
		return nil, err
	}
	if s.Topology == string(inventory.Stacked) && len(s.APIServers) > 0 {
		return nil, usage.Error(errors.New("in the stacked topology every controller has a kube-apiserver"), "omit --apiserver")
	}
	starter.Controllers, starter.APIServers = slices.Clip(starter.Controllers[:len(s.Hosts)]), starter.Controllers[len(s.Hosts):]
	for _, h := range s.Imported {
		starter.Controllers = append(starter.Controllers, s.controllerOf(h))
	}
	for i, a := range starter.APIServers {
		if slices.ContainsFunc(starter.Controllers, func(c templates.Controller) bool { return c.Address == a.Address && c.Port == a.Port }) {
			starter.APIServers[i].User = "" // a controller has its login in its own entry
		}
	}
	for i := range starter.Controllers {
		starter.Controllers[i].Name = cmp.Or(starter.Controllers[i].Name, fmt.Sprintf("controller-%d", i))
	}
	shareLogin(&starter)
	if s.ServerBinary != "" {
		// The inventory may be written to another directory.
		if starter.ServerBinary, err = filepath.Abs(s.ServerBinary); err != nil {
			return nil, err
		}
	}
	starter.LargeQuota, starter.Snapshots, starter.BackupTo, starter.Topology = true, true, s.BackupTo, s.Topology
	return render(starter)
}

func (s Starter) controllerOf(h inventory.Host) templates.Controller {
	c := templates.Controller{Name: h.Name, Address: h.Address, User: h.SSH.User, Port: h.SSH.Port, Bastion: s.bastionOf(h.SSH.Bastion)}
	if h.InternalAddress != h.Address {
		c.InternalAddress = h.InternalAddress
	}
	c.IdentityFile = s.importedKey(h.SSH.IdentityFile)
	return c
}

func (s Starter) bastionOf(b *inventory.SSH) *templates.Controller {
	if b == nil {
		return nil
	}
	return &templates.Controller{
		Address: b.Address, User: b.User, Port: b.Port, IdentityFile: s.importedKey(b.IdentityFile), Bastion: s.bastionOf(b.Bastion),
	}
}

// importedKey lets --identity-file replace the keys of the other inventory, which may be those of another workstation.
func (s Starter) importedKey(file string) string {
	if s.IdentityFile != "" {
		return ""
	}
	return file
}

// OfHosts returns a cluster of hosts that are written as for Starter.
func OfHosts(name, identityFile string, hosts []string) (*inventory.Cluster, error) {
	starter, err := parseHosts(name, identityFile, hosts)
	if err != nil {
		return nil, err
	}
	text, err := render(starter)
	if err != nil {
		return nil, err
	}
	cluster, _, err := inventory.Load(DefaultFile, bytes.NewReader(text), inventory.CanPrompt())
	return cluster, err
}

func parseHosts(name, identityFile string, hosts []string) (templates.Inventory, error) {
	starter := templates.Inventory{Cluster: name, IdentityFile: identityFile}
	for _, host := range hosts {
		c, err := parseMachine(host)
		if err != nil {
			return starter, usage.Error(fmt.Errorf("invalid host %q: %w", host, err), hostSyntax)
		}
		starter.Controllers = append(starter.Controllers, c)
	}
	return starter, nil
}

func render(starter templates.Inventory) ([]byte, error) {
	text, err := starter.Render()
	if err != nil {
		return nil, err
	}
	return text, checkStarter(text)
}

const hostSyntax = "use [user@]address[:port]; put an IPv6 address in brackets if a port follows"

// checkStarter returns an error if the other commands would reject the inventory. Hosts behind one
// address may lack their internalAddress: no argument gives it, and muster validate asks for it.
func checkStarter(text []byte) error {
	_, _, err := inventory.Load(DefaultFile, bytes.NewReader(text), inventory.CanPrompt(), inventory.CheckFiles())
	var problems inventory.Problems
	if !errors.As(err, &problems) {
		return err
	}
	problems = slices.DeleteFunc(problems, func(p inventory.Problem) bool { return strings.HasSuffix(p.Field, ".internalAddress") })
	if len(problems) == 0 {
		return nil
	}
	// Omit the position: the file is not written.
	first := problems[0]
	return usage.Error(fmt.Errorf("these arguments result in an invalid inventory: %s: %s", first.Field, first.Text), first.Hint)
}

// Understood describes how the hosts were read, and warns of arguments that were probably meant differently.
func (s Starter) Understood() (summary string, warnings []string) {
	var machines []templates.Controller
	for i, host := range s.Hosts {
		c, _ := parseMachine(host) // Render has reported the error
		machines = append(machines, c)
		isWord := func(host string) bool { return !strings.ContainsAny(host, ".:@") }
		if i == 0 && len(s.Hosts) > 1 && isWord(host) && !slices.ContainsFunc(s.Hosts[1:], isWord) {
			warnings = append(warnings, fmt.Sprintf("%s is taken as a host; to name the cluster, pass --cluster %[1]s instead", host))
		}
		if c.Port == 2379 || c.Port == 2380 {
			warnings = append(warnings, fmt.Sprintf("%d is taken as the SSH port of %s; omit the port of etcd", c.Port, c.Address))
		}
	}
	for _, h := range s.Imported {
		machines = append(machines, s.controllerOf(h))
	}
	var logins []string
	for _, c := range machines {
		login := strings.TrimPrefix(c.User+"@"+c.Address, "@")
		if c.Port != 0 {
			login += fmt.Sprintf(" (SSH port %d)", c.Port)
		}
		logins = append(logins, login)
	}
	return fmt.Sprintf("cluster %s on %s", s.Name, strings.Join(logins, ", ")), warnings
}

// parseMachine reads [user@]address[:port].
func parseMachine(s string) (templates.Controller, error) {
	var c templates.Controller
	if user, address, ok := strings.CutLast(s, "@"); ok {
		c.User, s = user, address
		if c.User == "" {
			return c, errors.New("the user before @ is empty")
		}
	}
	c.Address = strings.TrimSuffix(strings.TrimPrefix(s, "["), "]")
	if _, err := netip.ParseAddr(c.Address); err == nil {
		return c, nil
	}
	host, port, err := net.SplitHostPort(s)
	if hasPort := err == nil && !strings.HasPrefix(port, "/"); !hasPort {
		c.Address = s // checkStarter validates it
		return c, nil
	}
	c.Address = host
	c.Port, err = strconv.Atoi(port)
	if err != nil || c.Port < 1 || c.Port > 65535 {
		return c, fmt.Errorf("the port %q is not a number from 1 to 65535", port)
	}
	return c, nil
}

// shareLogin moves a user or port that all hosts share to the cluster's settings.
func shareLogin(i *templates.Inventory) {
	user, port := i.Controllers[0].User, i.Controllers[0].Port
	for _, c := range i.Controllers {
		if c.User != user {
			user = ""
		}
		if c.Port != port {
			port = 0
		}
	}
	i.User, i.Port = user, port
	for n := range i.Controllers {
		if user != "" {
			i.Controllers[n].User = ""
		}
		if port != 0 {
			i.Controllers[n].Port = 0
		}
	}
}

// WriteNew creates the file. It fails if the file exists.
func WriteNew(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return usage.Error(fmt.Errorf("%s already exists", path), "choose another file with --file, or delete this one")
	}
	if err != nil {
		return usage.Error(fmt.Errorf("create the inventory: %w", err), "choose a writable file with --file")
	}
	_, err = f.Write(text)
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return fmt.Errorf("write the inventory %s: %w", path, err)
	}
	return nil
}
